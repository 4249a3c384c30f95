//! Sends a mail to the server that takes mail for the receivers. Knows nothing of what is in it, and keeps no queue: whoever
//! asks sends again.

use crate::{
    notify::in_time,
    secret,
    tls::{Trust, root_cause},
};
use lettre::{
    Address, Message,
    address::Envelope,
    message::{
        SinglePart,
        header::{HeaderName, HeaderValue},
    },
    transport::smtp::{
        self,
        authentication::{Credentials, Mechanism},
        client::{AsyncSmtpConnection, CertificateStore, TlsParameters},
        commands,
        extension::ClientId,
    },
};
use lockkeeper_core::{
    cluster::{Mail, MailTls, NoticeRoute},
    document::split_address,
    rollout::notices::Sent,
};
use secrecy::ExposeSecret as _;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};
use tokio::net::{UdpSocket, lookup_host};

/// For each address of the server, so that a dead one leaves time for the next.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);
const QUIT_LIMIT: Duration = Duration::from_secs(1);
const MECHANISMS: [Mechanism; 2] = [Mechanism::Plain, Mechanism::Login];

/// Sends a mail to the recipients that the server accepts, and returns the others. `id` is the same when it is sent again.
pub async fn send(mail: &Mail, route: &NoticeRoute, id: &str, subject: &str, text: &str) -> Sent {
    let delivery = in_time(async {
        let mut server = connect(mail, route).await?;
        let refused = submit(&mut server, mail, id, subject, text).await?;
        Ok((server, refused))
    });
    let (mut server, refused) = delivery.await.map_err(|why| format!("{}: {why}", mail.server))?;
    // The server has the mail; a failure from here on must not cause a second one.
    drop(tokio::time::timeout(QUIT_LIMIT, server.quit()).await);
    Ok(refused)
}

/// Connects, encrypts and logs in.
async fn connect(mail: &Mail, route: &NoticeRoute) -> Result<AsyncSmtpConnection, String> {
    let (host, port) = split_address(&mail.server).ok_or("expected HOST:PORT")?;
    let (host, mode) = (host.trim_matches(['[', ']']), mail.tls_mode(route));
    // lettre takes no custom verifier. It checks that the server has its certificate's key; the certificate itself is verified
    // below, before anything but EHLO is sent.
    let tls = TlsParameters::builder(host.to_owned())
        .certificate_store(CertificateStore::None)
        .dangerous_accept_invalid_certs(true)
        .dangerous_accept_invalid_hostnames(true)
        .build_rustls()
        .map_err(describe)?;
    let hello = own_address(host, port).await.unwrap_or_default();
    let implicit = (mode == MailTls::Implicit).then(|| tls.clone());
    let mut server =
        AsyncSmtpConnection::connect_tokio1((host, port), Some(CONNECT_LIMIT), &hello, implicit, None)
            .await
            .map_err(describe)?;
    if mode != MailTls::None && server.can_starttls() {
        server
            .starttls(tls, &hello)
            .await
            .map_err(|error| format!("STARTTLS failed: {}", describe(error)))?;
    }
    if mode.verifies() || mail.login.is_some() {
        if !server.is_encrypted() {
            return Err(
                "the server offers no TLS, which `login`, `ca` and tls = \"starttls\" require".to_owned()
            );
        }
        let trust = Trust::load(route.ca.as_deref()).await?;
        let verified = trust.verify(host, server.certificate_chain().map_err(describe)?);
        verified.map_err(|why| format!("{why}; `ca` can name a PEM file with its CA or certificate"))?;
    }
    if let Some((user, password)) = &mail.login {
        if server.server_info().get_auth_mechanism(&MECHANISMS).is_none() {
            return Err("the server offers neither AUTH PLAIN nor AUTH LOGIN".to_owned());
        }
        let password = secret::resolve(password).await.map_err(|failure| failure.to_string())?;
        let credentials = Credentials::new(user.clone(), password.expose_secret().to_owned());
        let login = server.auth(&MECHANISMS, &credentials).await;
        login.map_err(|error| format!("login as {user} failed: {}", describe(error)))?;
    }
    Ok(server)
}

/// This host's address towards the server, for EHLO: many servers refuse a host name without a domain. No packet is sent to it.
async fn own_address(host: &str, port: u16) -> Option<ClientId> {
    for server in lookup_host((host, port)).await.ok()? {
        if let Ok(socket) = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await
            && socket.connect(server).await.is_ok()
        {
            return Some(match socket.local_addr().ok()?.ip() {
                IpAddr::V4(ip) => ClientId::Ipv4(ip),
                IpAddr::V6(ip) => ClientId::Ipv6(ip),
            });
        }
    }
    None
}

/// One mail transaction. lettre's own `send` does not tell which recipients were refused.
async fn submit(server: &mut AsyncSmtpConnection, mail: &Mail, id: &str, subject: &str, text: &str) -> Sent {
    let from: Address = mail.from.parse().map_err(|error| format!("sender {}: {error}", mail.from))?;
    let begun = server.command(commands::Mail::new(Some(from.clone()), Vec::new())).await;
    begun.map_err(|error| format!("sender {from}: {}", describe(error)))?;
    let (mut accepted, mut refused) = (Vec::new(), BTreeMap::new());
    for to in mail.to.iter().collect::<BTreeSet<_>>() {
        let Ok(address) = to.parse::<Address>() else {
            refused.insert(to.clone(), "not a valid mail address".to_owned());
            continue;
        };
        match server.command(commands::Rcpt::new(address.clone(), Vec::new())).await {
            Ok(_) => accepted.push(address),
            Err(error) if error.status().is_some() => {
                refused.insert(to.clone(), describe(error));
            }
            Err(error) => return Err(describe(error)),
        }
    }
    if !accepted.is_empty() {
        let message = compose(from, accepted, id, subject, text).map_err(|error| error.to_string())?;
        server.command(commands::Data).await.map_err(describe)?;
        server.message(&message.formatted()).await.map_err(describe)?;
    }
    Ok(refused)
}

fn compose(
    from: Address,
    to: Vec<Address>,
    id: &str,
    subject: &str,
    text: &str,
) -> Result<Message, lettre::error::Error> {
    let automatic =
        HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned());
    let builder = Message::builder()
        .envelope(Envelope::new(Some(from.clone()), to.clone())?)
        .message_id(Some(format!("<{id}@{}>", from.domain())))
        .from(from.into())
        .subject(subject)
        .raw_header(automatic);
    let builder = to.into_iter().fold(builder, |builder, to| builder.to(to.into()));
    builder.singlepart(SinglePart::plain(text.to_owned()))
}

fn describe(error: smtp::Error) -> String {
    match error.status() {
        Some(code) => format!("the mail server said: {code} {}", root_cause(&error)),
        None if error.is_response() => format!("no valid SMTP reply: {}", root_cause(&error)),
        None => root_cause(&error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_core::cluster::SecretRef;
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

    const DIRECT: &NoticeRoute = &NoticeRoute { ca: None, proxy: None };

    fn mail(server: String) -> Mail {
        let to = vec!["ada@example.com".to_owned(), "bea@example.com".to_owned()];
        Mail { to, from: "lockkeeper@example.com".to_owned(), server, login: None, tls: None }
    }

    /// A server that answers each line with the next of its own; what it heard.
    async fn server(says: &'static [&'static str]) -> (String, tokio::task::JoinHandle<Vec<String>>) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let heard = tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            let (mut stream, mut heard) = (BufReader::new(stream), Vec::new());
            for say in says {
                stream.write_all(format!("{say}\r\n").as_bytes()).await.unwrap();
                let (mut line, end) =
                    (String::new(), if say.starts_with("354") { "\r\n.\r\n" } else { "\r\n" });
                while !line.ends_with(end) && stream.read_line(&mut line).await.unwrap() > 0 {}
                heard.push(line);
            }
            heard
        });
        (address, heard)
    }

    #[tokio::test]
    async fn a_mail_is_handed_over_with_a_subject_of_any_letters() {
        let says = &[
            "220 here",
            "250-hello\r\n250 SIZE 1000",
            "250 ok",
            "250 ok",
            "250 ok",
            "354 go on",
            "250 taken",
        ];
        let (address, heard) = server(says).await;
        let subject = "library: HALTED, 20.6.1 → 26.5.0, and it goes on for longer than a line";
        send(&mail(address), DIRECT, "halt-1", subject, "one\n.\ntwo").await.unwrap();
        let heard = heard.await.unwrap();
        assert_eq!(heard[3], "RCPT TO:<bea@example.com>\r\n");
        let (head, body) = heard[5].split_once("\r\n\r\n").unwrap();
        assert!(head.contains("Message-ID: <halt-1@example.com>"), "{head}");
        assert!(head.lines().all(|line| line.len() <= 78), "{head}");
        assert!(head.replace("\r\n ", " ").contains(&subject.replace('→', "=?utf-8?b?4oaS?=")), "{head}");
        assert!(head.contains("\r\nDate: "), "{head}");
        assert_eq!(heard[0], "EHLO [127.0.0.1]\r\n");
        assert_eq!(body.trim_end_matches(".\r\n").trim_end(), "one\r\n..\r\ntwo");
    }

    #[tokio::test]
    async fn a_refusal_is_told_and_no_password_goes_in_clear() {
        let (address, _) = server(&["220 here", "250 hello", "550 not from you"]).await;
        let refused = send(&mail(address), DIRECT, "a", "s", "t").await.unwrap_err();
        assert!(refused.contains("550 not from you"), "{refused}");
        let (address, heard) = server(&["220 here", "250 AUTH PLAIN"]).await;
        let login = Some(("lk".to_owned(), SecretRef("env:PATH".to_owned())));
        let refused = send(&Mail { login, ..mail(address) }, DIRECT, "a", "s", "t").await.unwrap_err();
        assert!(
            refused.contains("offers no TLS")
                && heard.await.unwrap().iter().all(|line| !line.contains("AUTH"))
        );
    }
}
