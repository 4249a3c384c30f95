//! An address at which a balancer takes users' requests, as seen from its own host.

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entrance {
    /// Scheme, host and port.
    pub url: String,
    /// The site's name to ask for; empty if the configuration has none.
    pub name: String,
}

impl Entrance {
    /// From the words after nginx's `listen` or HAProxy's `bind`. None unless plain HTTP or HTTPS reaches it by TCP.
    pub(crate) fn of(words: &[&str], name: &str) -> Option<Self> {
        let (address, options) = words.split_first()?;
        let address = address.split(',').next()?.trim_start_matches("ipv4@").trim_start_matches("ipv6@");
        let is_other = address.starts_with("unix:")
            || address.contains(['/', '@', '$'])
            || options.iter().any(|option| ["proxy_protocol", "accept-proxy", "quic"].contains(option));
        let (host, port) = match address.rsplit_once(':').filter(|_| !address.ends_with(']')) {
            Some((host, port)) => (host, port.parse::<u16>().ok()?),
            None => address.parse().map_or((address, 80), |port| ("", port)),
        };
        let host = match host.trim_matches(['[', ']']) {
            "" | "*" | "0.0.0.0" => "127.0.0.1".to_owned(),
            "::" => "[::1]".to_owned(),
            host if host.contains(':') => format!("[{host}]"),
            host => host.to_owned(),
        };
        let scheme = if options.contains(&"ssl") { "https" } else { "http" };
        (!is_other).then(|| Self { url: format!("{scheme}://{host}:{port}"), name: name.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use crate::{haproxy, nginx::Configuration};

    #[test]
    fn only_the_listeners_that_lead_to_the_application_are_entrances() {
        let dump = "# configuration file /etc/nginx/nginx.conf:
http {
    server { listen 80; return 301 https://shop.example; }
    server { listen 81; location / { proxy_pass http://other; } }
    server { listen [::]:443 ssl; listen unix:/run/a; listen 82 proxy_protocol; server_name *.example shop.example; include site; }
    server { server_name _; location / { proxy_pass http://app; } }
}

# configuration file /etc/nginx/site:
location / { location /a { proxy_pass http://app; } }
";
        let found = Configuration::read(dump).entrances("app");
        assert_eq!(
            Vec::from_iter(found.iter().map(|one| (&*one.url, &*one.name))),
            [("https://[::1]:443", "shop.example"), ("http://127.0.0.1:80", "")]
        );

        let file = "frontend a\n bind *:443 ssl crt x\n bind /run/a\n default_backend app\n\
                    frontend b\n bind :81\n default_backend other\nlisten app\n bind 10.0.0.1:80,:82\n";
        let found = haproxy::entrances(&[file.to_owned()], "app");
        assert_eq!(
            Vec::from_iter(found.iter().map(|one| &*one.url)),
            ["https://127.0.0.1:443", "http://10.0.0.1:80"]
        );
    }
}
