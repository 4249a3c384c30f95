//! What replication has not delivered yet, by the server's own estimates. The outage begins with waiting for it.

use super::super::{
    session::SqlServerSession,
    sql::{literal, name},
};
use crate::{Answer, DatabaseCode};

/// Publication, subscriber, database, and 0 for push or 1 for pull.
const SUBSCRIPTIONS: &str = "
    select distinct p.name, s.srvname, s.dest_db, convert(nvarchar(1), s.subscription_type) from dbo.syspublications p
    join dbo.sysarticles a on a.pubid = p.pubid join dbo.syssubscriptions s on s.artid = a.artid where s.srvid >= 0 and p.repl_freq = 0";

fn number(text: &str) -> Answer<u64> {
    let number = if text.is_empty() { Ok(0) } else { text.parse() };
    number.map_err(|_| DatabaseCode::QueryShape.refuse(format!("{text:?} is not a count")))
}

/// Of merge publications, at the publisher and the subscribers. The server has no estimate of the time.
pub(super) async fn of_merges(sites: Vec<&SqlServerSession>) -> Answer<String> {
    let mut changes = 0;
    for session in sites {
        for [.., deletes, others] in session.texts::<7>("exec sys.sp_showpendingchanges").await? {
            changes += number(&deletes)? + number(&others)?;
        }
    }
    Ok(format!("changes to merge: {changes}"))
}

/// Of the transactional publications of `database`. Only a distributor on the publisher's server can be asked.
pub(super) async fn of_transactions(
    publisher: &SqlServerSession,
    server: &str,
    database: &str,
) -> Answer<String> {
    let distribution = publisher.column("select name from sys.databases where is_distributor = 1").await?;
    let [distribution] = distribution.as_slice() else {
        return Ok(
            "the commands to deliver are not known, because this server has no single distribution database"
                .to_owned(),
        );
    };
    let (mut commands, mut seconds) = (0, 0);
    for [publication, subscriber, target, kind] in publisher.texts::<4>(SUBSCRIPTIONS).await? {
        let names = [server, database, &publication, &subscriber, &target].map(literal).join(", ");
        let ask = format!(
            "exec {}.sys.sp_replmonitorsubscriptionpendingcmds {names}, {}",
            name(distribution),
            number(&kind)?
        );
        for [count, time] in publisher.texts::<2>(&ask).await? {
            // The subscribers are served side by side.
            (commands, seconds) = (commands + number(&count)?, seconds.max(number(&time)?));
        }
    }
    Ok(format!("commands to deliver: {commands}, in about {seconds} s"))
}
