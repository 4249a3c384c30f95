//! `[[notify]]`.

use super::values;
use crate::{
    cluster::{Chat, ChatFormat, Mail, MailTls, NoticeKind, NoticeRoute, Notify, Receiver},
    document::{Item, Section},
    fault::{Fault, FaultCode},
};
use std::collections::BTreeSet;

/// Receivers of one cluster. The leader tells each; more would be a list for a program to keep.
const NOTIFY_MAX: usize = 8;

pub(super) fn read(top: &Section<'_>) -> Vec<Notify> {
    let Some(item) = top.get("notify") else { return Vec::new() };
    let all = item.list().unwrap_or_default();
    if all.len() > NOTIFY_MAX {
        item.fault(
            Fault::new(FaultCode::OutOfRange, "too many [[notify]]")
                .found(all.len().to_string())
                .allowed(format!("up to {NOTIFY_MAX}"))
                .help("let one program tell several people"),
        );
    }
    all.iter().filter_map(one).collect()
}

fn one(item: &Item<'_>) -> Option<Notify> {
    let table = item.table()?;
    let on = table.need("on", "write on = [\"halt\", \"done\"]").and_then(|item| kinds(&item));
    let beside = |item: &Item<'_>, other: &str| {
        item.fault(
            Fault::new(FaultCode::BadText, format!("{:?} cannot be combined with {other:?}", item.path()))
                .allowed("one of the two")
                .help("write a [[notify]] for each"),
        );
        None
    };
    let to = match (table.get("webhook"), table.get("run"), table.get("mail")) {
        (Some(item), None, None) => match table.get("format") {
            Some(format) => chat(&table, &item, &format).map(Receiver::Chat),
            None => webhook(&item).map(Receiver::Webhook),
        },
        (None, None, Some(item)) => mail(&table, &item).map(Receiver::Mail),
        (Some(item), Some(_), _) => beside(&item, "run"),
        (Some(item), None, Some(_)) => beside(&item, "mail"),
        (None, Some(item), Some(_)) => beside(&item, "mail"),
        (None, _, None) => {
            let help = "write run = [\"/usr/local/bin/page-oncall\"] or webhook = \"https://…\"";
            table.need("run", help).and_then(|item| values::program(&item)).map(Receiver::Run)
        }
    };
    let route = route(&table);
    table.finish();
    Some(Notify { on: on?, to: to?, route })
}

/// A key is read only where it has an effect; elsewhere it is reported as unknown.
fn route(table: &Section<'_>) -> NoticeRoute {
    let mut route = NoticeRoute::default();
    let is_webhook = table.get("webhook").is_some();
    if is_webhook || table.get("mail").is_some() {
        route.ca = table.get("ca").and_then(|item| values::path(&item));
    }
    if is_webhook {
        route.proxy = table.get("proxy").and_then(|item| proxy(&item));
    }
    route
}

fn proxy(item: &Item<'_>) -> Option<String> {
    let text = item.value().as_str().unwrap_or_default();
    let lacks_scheme = text.split_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if !lacks_scheme && !text.starts_with("socks") {
        return webhook(item);
    }
    item.hide();
    item.fault(
        Fault::new(FaultCode::BadText, format!("{:?} is not the URL of an HTTP proxy", item.path()))
            .allowed("http://HOST:PORT, https://HOST:PORT, or a reference to a secret that holds one"),
    );
    None
}

fn mail_tls(table: &Section<'_>) -> Option<MailTls> {
    let item = table.get("tls")?;
    let mode = item.word(&MailTls::WORDS)?;
    if !mode.verifies()
        && let Some(key) = ["login", "ca"].into_iter().find(|key| table.get(key).is_some())
    {
        item.fault(
            Fault::new(FaultCode::BadText, format!("{key:?} needs a TLS mode that verifies the server"))
                .allowed("starttls, implicit")
                .help("for a self-signed certificate, name its PEM file in \"ca\""),
        );
    }
    Some(mode)
}

/// A URL whose chat takes JSON of its own.
fn chat(table: &Section<'_>, address: &Item<'_>, format: &Item<'_>) -> Option<Chat> {
    let format = format.word_or_closest(&ChatFormat::WORDS);
    let token = match format {
        Some(ChatFormat::Matrix) => {
            let help = "write token = \"file:/etc/lockkeeper/secrets/matrix\"";
            Some(table.need("token", help).and_then(|item| values::secret(&item))?)
        }
        Some(ChatFormat::Slack | ChatFormat::Teams) | None => None,
    };
    Some(Chat { address: webhook(address)?, format: format?, token })
}

/// Mailboxes and the server that takes mail for them.
fn mail(table: &Section<'_>, to: &Item<'_>) -> Option<Mail> {
    table.skip(&["from", "server", "login", "tls"]);
    let addresses = to.list()?;
    if addresses.is_empty() {
        to.fault(
            Fault::new(FaultCode::BadText, format!("{:?} is empty", to.path()))
                .allowed("at least one address"),
        );
    }
    let to: Vec<String> = addresses.iter().filter_map(mailbox).collect();
    let help = "write from = \"lockkeeper@example.com\"";
    let from = table.need("from", help).and_then(|item| mailbox(&item));
    let help = "write server = \"mail.example.com:25\"";
    let server = table.need("server", help).and_then(|item| item.address());
    let login = table.get("login").and_then(|item| item.table()).and_then(|login| {
        let user = login.need("user", "name the account").and_then(|item| item.filled().map(str::to_owned));
        let password = login.need("password", "refer to a secret").and_then(|item| values::secret(&item));
        login.finish();
        user.zip(password)
    });
    let tls = mail_tls(table);
    Some(Mail { to, from: from?, server: server?, login, tls })
}

/// An address as it stands in a mail's envelope; nothing in it ends a line or a command there.
fn mailbox(item: &Item<'_>) -> Option<String> {
    let text = item.filled()?;
    let clean = |part: &str| {
        !part.is_empty() && part.bytes().all(|b| b.is_ascii_graphic() && !b"<>()[],;:\\\"".contains(&b))
    };
    match text.split_once('@') {
        Some((name, host)) if clean(name) && clean(host) && !host.contains('@') => Some(text.to_owned()),
        Some(_) | None => {
            item.fault(
                Fault::new(FaultCode::BadText, format!("{:?} is not a mail address", item.path()))
                    .found(format!("{text:?}"))
                    .allowed("NAME@HOST"),
            );
            None
        }
    }
}

/// Whoever knows such a URL can often write there: then it stands in a file, and only its place here.
fn webhook(item: &Item<'_>) -> Option<String> {
    match item.value().as_str() {
        Some(text) if text.starts_with("https://") || text.starts_with("http://") => {
            values::no_secret(item, "", text).then(|| text.to_owned())
        }
        Some(_) | None => values::secret(item).map(|reference| reference.0),
    }
}

fn kinds(item: &Item<'_>) -> Option<BTreeSet<NoticeKind>> {
    let words = item.list()?;
    if words.is_empty() {
        let all: Vec<&str> =
            NoticeKind::WORDS.iter().map(|(word, _)| crate::document::current_name(word)).collect();
        item.fault(
            Fault::new(FaultCode::BadText, format!("{:?} is empty", item.path())).allowed(all.join(", ")),
        );
        return None;
    }
    Some(words.iter().filter_map(|word| word.renamed_word(&NoticeKind::WORDS)).collect())
}
