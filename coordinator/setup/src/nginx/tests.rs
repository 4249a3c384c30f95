use super::*;

#[test]
fn upstreams_are_found_through_includes_quotes_and_comments() {
    let dump = r#"nginx: configuration file /etc/nginx/nginx.conf test is successful
# configuration file /etc/nginx/nginx.conf:
http { log_format x '} upstream no { server no; ' ${a}b;
  init_by_lua_block { local t = {"}"} if #t > 0 then end -- it's ü
  }
  # upstream old { server gone; }
  upstream "app"{ server a:1 weight=2; include pool/*.conf; server '[::1]:3' backup down; }
  server { listen 80; } }

# configuration file /etc/nginx/pool/b.conf:
server b; include pool/b.conf;

# configuration file /etc/nginx/pool/other/c.conf:
server c;
"#;
    let [app] = &upstreams(dump)[..] else { panic!("{:?}", upstreams(dump)) };
    assert_eq!((app.name.as_str(), app.file.as_str()), ("app", "/etc/nginx/nginx.conf"));
    let found: Vec<_> = app.servers.iter().map(|s| (s.address.as_str(), s.down)).collect();
    assert_eq!(found, [("a:1", false), ("b", false), ("[::1]:3", true)]);
    assert!(app.servers[1].is("B:80") && app.servers[1].file.ends_with("b.conf"));
    for (end, _) in dump.char_indices() {
        assert!(upstreams(&dump[..end]).len() <= 1);
    }
}

#[test]
fn down_comes_and_goes_without_another_change() {
    let text = "server a:1 weight=2 # down\n ;\nserver a:10;\nserver a:1 backup;";
    let down = edit::set_down(text, "a:1", true);
    assert_eq!(down, "server a:1 weight=2 down # down\n ;\nserver a:10;\nserver a:1 backup down;");
    assert_eq!(edit::set_down(&down, "a:1", true), down);
    assert_eq!(edit::set_down(&down, "a:1", false), text);
}

#[test]
fn servers_are_cut_out_and_pasted_back() {
    let round_trip = |text: &str| {
        let spans: Vec<_> =
            parse(text)[0].block.iter().filter_map(|d| Some(UpstreamServer::of("", d)?.span)).collect();
        let (rest, lines) = edit::cut(text, &spans, "include x;");
        assert!(!rest.contains("server"), "{rest}");
        edit::paste(&rest, parse(&rest)[0].block[0].span.clone(), &lines)
    };
    let text = "upstream u {\n\tserver a; # one\n\tserver b weight=2;\n\tkeepalive 4;\n}\n";
    for text in [text.to_owned(), text.replace('\n', "\r\n"), "upstream u { server a; server b; }".into()] {
        assert_eq!(round_trip(&text), text);
    }
    assert_eq!(
        parse(&round_trip("upstream u { server a; keepalive 4;\nserver b; # two\n}"))[0].block.len(),
        3
    );
}

#[test]
fn only_the_ports_of_http_servers_are_listed() {
    let dump = "# configuration file /etc/nginx/nginx.conf:
stream { server { listen 5432; } }
http { upstream app { server a:1; } server { listen [::]:443 ssl; listen 10.0.0.1; } include site; }

# configuration file /etc/nginx/site:
server { listen 8080 default_server; }
";
    assert_eq!(Configuration::read(dump).http_ports(), [80, 443, 8080].into());
}
