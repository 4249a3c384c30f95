//! A notice as people read it in a chat or a mail: what happened, what to do, and where to look. Each chat takes JSON of its own;
//! what others wrote stays text in all of them.

use super::node::{Element, el, says};
use lockkeeper_core::{
    rollout::notices::Notice,
    spec::{ChatFormat, NoticeKind},
    wording,
};
use serde_json::{Value, json};

/// Characters of a title; Slack takes 150.
const TITLE_MAX: usize = 140;
/// Characters of one part; Slack takes 3,000.
const PART_MAX: usize = 2_800;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// In one line.
    pub title: String,
    pub text: String,
    /// What to do about it; empty: nothing.
    pub remedy: String,
    pub link: String,
}

impl Message {
    /// Of a notice; `link` leads to the console.
    pub fn new(notice: &Notice, link: &str) -> Self {
        let what = match notice.kind {
            NoticeKind::Halt if notice.code == lockkeeper_core::rollout::Word::MemberFailed.as_str() => {
                "MEMBER FAILED"
            }
            NoticeKind::Halt if notice.code == lockkeeper_core::rollout::Word::ErrorsRose.as_str() => {
                "MORE ERRORS"
            }
            NoticeKind::Halt if notice.code == lockkeeper_core::rollout::Word::RefusalsRose.as_str() => {
                "more requests refused"
            }
            NoticeKind::Halt if notice.code == lockkeeper_core::rollout::Word::Excluded.as_str() => {
                "MEMBER EXCLUDED"
            }
            NoticeKind::Halt if lockkeeper_core::rollout::Word::is_long_outage(&notice.code) => {
                "USERS ARE OUT"
            }
            NoticeKind::Halt => "HALTED",
            NoticeKind::Hold => "on hold",
            NoticeKind::Gate => "action needed",
            NoticeKind::ChangeAge => "temporary changes not reverted",
            NoticeKind::Done if notice.code == lockkeeper_core::rollout::Word::AutomaticRollback.as_str() => {
                "FAILED and rolled back"
            }
            NoticeKind::Done if notice.code == "restored" => "rolled back",
            NoticeKind::Done => &notice.code,
            NoticeKind::Test => "test notice",
        };
        let title = match notice.kind {
            NoticeKind::Test => format!("{}: {what}", notice.cluster),
            _ => format!("{}: {what}, {} → {}", notice.cluster, notice.from, notice.to),
        };
        let (text, remedy) = match notice.kind {
            NoticeKind::Done | NoticeKind::Test => (notice.text.clone(), ""),
            NoticeKind::ChangeAge => (notice.text.clone(), notice.remedy.as_str()),
            _ => (format!("{}: {}", plain_subject(&notice.subject), notice.text), notice.remedy.as_str()),
        };
        let text = match notice.kind {
            NoticeKind::Halt | NoticeKind::Done if let Some(closing) = &notice.closing => closing.clone(),
            NoticeKind::Halt | NoticeKind::Done => format!("The application {}. {text}", notice.users.text()),
            NoticeKind::Hold | NoticeKind::Gate | NoticeKind::ChangeAge | NoticeKind::Test => text,
        };
        Self {
            title: short(&title, TITLE_MAX),
            text: short(&text, PART_MAX),
            remedy: short(remedy, PART_MAX),
            link: link.to_owned(),
        }
    }

    /// Without any form, for mails and for whoever shows no other.
    pub fn plain(&self) -> String {
        let remedy =
            if self.remedy.is_empty() { String::new() } else { format!("\n\nWhat to do: {}", self.remedy) };
        format!("{}{remedy}\n\nConsole: {}\n", self.text, self.link)
    }

    /// What this chat is posted.
    pub fn json(&self, format: ChatFormat) -> Value {
        match format {
            ChatFormat::Slack => self.slack(),
            ChatFormat::Teams => self.teams(),
            ChatFormat::Matrix => self.matrix(),
        }
    }

    fn slack(&self) -> Value {
        // In `text`, which notifications show, three characters have a meaning; in `plain_text` none has.
        let escaped = self.title.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let part = |text: &str| json!({ "type": "section", "text": { "type": "plain_text", "text": text, "emoji": false } });
        let mut blocks = vec![
            json!({ "type": "header", "text": { "type": "plain_text", "text": self.title, "emoji": false } }),
        ];
        blocks.push(part(&self.text));
        if !self.remedy.is_empty() {
            blocks.push(part(&format!("What to do: {}", self.remedy)));
        }
        let link = format!("<{}|Open the console>", self.link);
        blocks.push(json!({ "type": "section", "text": { "type": "mrkdwn", "text": link } }));
        json!({ "text": escaped, "blocks": blocks })
    }

    fn teams(&self) -> Value {
        // A `TextBlock` would read Markdown into what others wrote.
        let part = |text: String, bold: bool| {
            let weight = if bold { "bolder" } else { "default" };
            json!({ "type": "RichTextBlock", "inlines": [{ "type": "TextRun", "text": text, "weight": weight }] })
        };
        let mut body = vec![part(self.title.clone(), true), part(self.text.clone(), false)];
        if !self.remedy.is_empty() {
            body.push(part(format!("What to do: {}", self.remedy), false));
        }
        let card = json!({
            "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
            "type": "AdaptiveCard",
            "version": "1.2",
            "body": body,
            "actions": [{ "type": "Action.OpenUrl", "title": "Open the console", "url": self.link }],
        });
        let attachment = json!({ "contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": null, "content": card });
        json!({ "type": "message", "attachments": [attachment] })
    }

    fn matrix(&self) -> Value {
        let remedy =
            (!self.remedy.is_empty()).then(|| el("p").text("What to do: ").put(says("code", &*self.remedy)));
        let parts = [el("p").put(says("b", &*self.title)), says("p", &*self.text)];
        let link = el("p").put(says("a", "Open the console").with("href", &*self.link));
        let html: String =
            parts.into_iter().chain(remedy).chain([link]).map(|part: Element| part.html()).collect();
        json!({
            "msgtype": "m.text",
            "body": format!("{}\n{}", self.title, self.plain()),
            "format": "org.matrix.custom.html",
            "formatted_body": html,
        })
    }
}

/// `step 4 (shut-door main)` with the step's title in place of its kind.
fn plain_subject(subject: &str) -> String {
    match subject.split_once(" (").and_then(|(step, rest)| Some((step, rest.split_once(' ')?))) {
        Some((step, (kind, target))) => format!("{step} ({}: {target}", wording::title_of(kind)),
        None => wording::change(subject),
    }
}

fn short(text: &str, most: usize) -> String {
    if text.chars().count() <= most {
        return text.to_owned();
    }
    text.chars().take(most - 2).chain(" …".chars()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_core::{ids::RolloutId, time::LogTime};

    fn notice(kind: NoticeKind) -> Notice {
        Notice {
            id: "halt-1-2".into(),
            users: lockkeeper_core::view::service::Users::NotServed,
            closing: None,
            kind,
            cluster: "library".into(),
            rollout: RolloutId(1),
            from: "20.6.1".into(),
            to: "26.5.0".into(),
            subject: "step 12 (upgrade-database main)".into(),
            code: "completed".into(),
            text: "<!channel> **it** broke & \"said\"\nno".into(),
            remedy: "lockkeeper retry 12".into(),
            since: LogTime(0),
        }
    }

    #[test]
    fn each_chat_gets_its_form_and_others_text_as_text() {
        let message = Message::new(&notice(NoticeKind::Halt), "https://10.77.0.11:7440/");
        assert_eq!(message.title, "library: HALTED, 20.6.1 → 26.5.0");
        let said = "The application is DOWN. step 12 (migrate database: main): <!channel> **it** broke & \"said\"\nno";

        let slack = message.json(ChatFormat::Slack);
        assert_eq!(slack["text"], message.title);
        assert_eq!(slack["blocks"][1]["text"], json!({ "type": "plain_text", "text": said, "emoji": false }));
        assert_eq!(slack["blocks"][3]["text"]["text"], "<https://10.77.0.11:7440/|Open the console>");

        let teams = message.json(ChatFormat::Teams);
        let card = &teams["attachments"][0]["content"];
        assert_eq!((&teams["type"], &card["type"]), (&json!("message"), &json!("AdaptiveCard")));
        assert_eq!(card["body"][1]["inlines"][0]["text"], said);
        assert_eq!(card["actions"][0]["url"], message.link);

        let matrix = message.json(ChatFormat::Matrix);
        let html = matrix["formatted_body"].as_str().unwrap();
        assert!(html.contains("&lt;!channel&gt; **it** broke &amp; &quot;said&quot;\nno</p>"), "{html}");
        assert!(
            html.contains("<code>lockkeeper retry 12</code>")
                && matrix["body"].as_str().unwrap().contains(said)
        );

        let done = Message::new(&notice(NoticeKind::Done), "https://n1/");
        assert!(done.title.contains("completed") && !done.plain().contains("What to do"));
    }

    #[test]
    fn a_long_text_is_cut() {
        let long = Notice { text: "ü".repeat(10_000), ..notice(NoticeKind::Halt) };
        let message = Message::new(&long, "https://n1/");
        assert_eq!(message.text.chars().count(), PART_MAX);
    }
}
