use super::{Backend, edit};

const OLD: &str = "2.6.12";

fn texts(files: &[&str]) -> Vec<String> {
    files.iter().map(|text| (*text).to_owned()).collect()
}

/// The files with the lines, once it is shown that they suffice, are added once, and go without a trace.
fn added(files: &[&str]) -> Vec<String> {
    let before = texts(files);
    let after = edit::add(&before, "app", OLD).unwrap();
    assert_eq!(Backend::of(&after, "app").unwrap().missing(300, OLD), [""; 0], "{after:?}");
    assert_eq!(edit::add(&after, "app", OLD).unwrap(), after);
    assert_eq!(edit::remove(&after, "app"), before);
    after
}

#[test]
fn a_backend_inherits_from_its_own_defaults_only() {
    let files = texts(&[
        "defaults good\n option abortonclose\n retries  35 # seconds\n option redispatch 1\n timeout queue 1m\n\
                backend a\nbackend b\n retries 3\n no option redispatch\ndefaults\nlisten c\nbackend d from good\n",
    ]);
    let missing = |name| Backend::of(&files, name).map(|backend| backend.missing(30, OLD).len());
    assert_eq!(["a", "b", "c", "d", "e"].map(missing), [Some(0), Some(2), Some(4), Some(0), None]);
}

#[test]
fn abortonclose_is_the_default_from_3_3_on() {
    let files = texts(&[
        "defaults\nbackend plain\ndefaults\n option abortonclose\nbackend on\nbackend off\n no option abortonclose\n",
    ]);
    for (version, needs_line) in [
        ("2.6.12-1+deb12u4", true),
        ("3.2.9", true),
        ("", true),
        ("3.3.0-7832fb2", false),
        ("3.10-dev1", false),
    ] {
        let lacks = |name| Backend::of(&files, name).unwrap().missing(0, version).len() > 1;
        assert_eq!(["plain", "on", "off"].map(lacks), [needs_line, false, true], "{version}");
    }
}

#[test]
fn lines_go_where_they_apply_and_sufficient_ones_stay() {
    let after = added(&[
        "defaults web\r\n\tmode http\r\n\ttimeout queue 10m\r\ndefaults tcp\r\n",
        "# listen app\nlisten app from web # ours\n  retries 3 # few\n  default-server maxconn 9\n  use_backend b if x\n  \
         server a a:1\n  server page p:1 backup\n\n# people\nuserlist u\n  user x\n",
    ]);
    assert_eq!(
        after.concat().replace("  # added by Lockkeeper", " #"),
        "defaults web\r\n  option abortonclose #\r\n\tmode http\r\n\ttimeout queue 10m\r\ndefaults tcp\r\n\
# listen app
listen app from web # ours
# replaced by Lockkeeper for app:   retries 3 # few
  default-server maxconn 9
  http-request set-priority-class date,mod(2000),sub(2047) if { srv_is_up(app/hold) } # for app
  acl hold_small method GET HEAD OPTIONS DELETE # for app
  acl hold_small req.hdr_val(content-length) le 4096 # for app
  acl hold_outage be_conn_free gt 100000000 # for app
  http-request set-priority-class int(-2047) if { srv_is_up(app/hold) } !hold_small # for app
  http-request return status 503 hdr Retry-After 30 if hold_outage !hold_small !{ srv_is_up(app/hold-uploads) } # for app
  http-request set-timeout server 425s if hold_outage !hold_small # for app
  use_backend b if x
  server a a:1
  server hold 127.0.0.1:1 backup disabled no-check maxconn 0 # for app
  server page p:1 backup
  retries 305 # for app
  option redispatch 1 # for app
  http-after-response set-header Retry-After 30 if { status 503 } # for app
  server hold-uploads 127.0.0.1:1 backup disabled no-check weight 0 maxconn 0 # for app
  use-server hold-uploads if hold_outage !hold_small # for app

# people
userlist u
  user x
"
    );
}

#[test]
fn the_gate_is_used_only_where_members_take_plain_requests() {
    for (line, version, may) in [
        ("server ssl-1 protocol:1 check", OLD, true),
        ("server a a:1", "2.2.9", false),
        ("server a a:1 ssl verify none", OLD, false),
        ("default-server send-proxy-v2", OLD, false),
        ("server a a:1 proto fcgi", OLD, false),
    ] {
        let after = edit::add(&[format!("backend app\n mode http\n {line}\n")], "app", version).unwrap();
        assert_eq!(Backend::of(&after, "app").unwrap().may_use_gate(), may, "{line}");
    }
}

#[test]
fn odd_files_come_back_byte_for_byte() {
    added(&["backend app\n mode http\n server a a:1"]);
    added(&["global\r\nbackend app\r\n mode http\r\n timeout connect 500"]);
    added(&["defaults\n mode http\nbackend app\n", "", " server a a:1\nbackend app2\n"]);
}

#[test]
fn the_line_in_defaults_goes_with_the_last_backend() {
    let one = added(&["defaults\n mode http\nbackend app\n server a a:1\nbackend app2\n server a a:2\n"]);
    let both = edit::add(&one, "app2", OLD).unwrap();
    assert_eq!(edit::remove(&both, "app2"), one);
    assert_eq!(Backend::of(&edit::remove(&both, "app"), "app2").unwrap().missing(300, OLD), [""; 0]);
}

#[test]
fn retry_after_counts_only_where_it_reaches_the_backend() {
    let line = " http-response set-header Retry-After 9\n";
    for (before, after, is_added) in [
        (format!("backend other\n{line}"), "", true),
        (format!("listen other\n{line}"), "", true),
        (format!("frontend front\n{line}"), "", false),
        (format!("defaults web\n{line}"), "", false),
        (String::new(), line, false),
    ] {
        let text = added(&[&format!("{before}backend app\n mode http\n{after}")]).concat();
        assert_eq!(text.contains(super::RETRY_AFTER_LINE), is_added, "{text}");
    }
}

#[test]
fn more_retries_are_never_advised_without_the_safe_retry_on() {
    let files = texts(&["defaults\n retry-on 500\nbackend few\nbackend many\n retries 35\n"]);
    let has_it = |lines: Vec<String>| lines.iter().any(|line| line.contains("retry-on conn-failure"));
    assert!(has_it(Backend::of(&files, "few").unwrap().missing(30, OLD)));
    assert!(has_it(Backend::unseen(30, OLD)));
    // A site that holds already is only warned.
    assert!(!has_it(Backend::of(&files, "many").unwrap().missing(30, OLD)));
}

#[test]
fn what_the_site_has_decided_is_not_overruled() {
    for line in [
        "mode tcp",
        "option allbackups",
        "no option abortonclose",
        "retry-on all-retryable-errors",
        "server hold h:80",
        ".if defined(X)\n.endif",
    ] {
        assert!(
            edit::add(&[format!("defaults\n mode http\nbackend app\n {line}\n")], "app", OLD).is_err(),
            "{line}"
        );
    }
}
