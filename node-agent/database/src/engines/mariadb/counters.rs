//! AUTO_INCREMENT counters and sequences. A rollback moves them forward, because files and other systems remember the numbers.

use super::{session::MariadbSession, sql};
use crate::{Answer, carry::Positions};
use std::collections::BTreeSet;

const TABLES: &str = "
    select table_name, table_type = 'SEQUENCE', auto_increment from information_schema.tables
    where table_schema = database() and (auto_increment is not null or table_type = 'SEQUENCE')";

const TYPES: &str = "
    select table_name, data_type, column_type like '%unsigned%' from information_schema.columns
    where table_schema = database() and extra like '%auto_increment%'";

struct Counter {
    table: String,
    next: i128,
    /// Of a sequence that does not cycle: its increment, and its lowest and highest value.
    sequence: Option<[i128; 3]>,
}

async fn counters(inside: &MariadbSession) -> Answer<Vec<Counter>> {
    let mut all = Vec::new();
    for [table, is_sequence, next] in inside.texts(TABLES).await? {
        if is_sequence != "1" {
            all.extend(next.parse().map(|next| Counter { table, next, sequence: None }));
            continue;
        }
        let state = "select next_not_cached_value, increment, minimum_value, maximum_value";
        for row in
            inside.texts::<4>(&format!("{state} from {} where cycle_option = 0", sql::name(&table))).await?
        {
            let [next, step, lowest, highest] = row.map(|number| number.parse().unwrap_or(0));
            all.push(Counter { table: table.clone(), next, sequence: Some([step, lowest, highest]) });
        }
    }
    Ok(all)
}

/// The next number of each table and sequence of the session's database.
pub(super) async fn reached(inside: &MariadbSession) -> Answer<Positions> {
    Ok(counters(inside).await?.into_iter().map(|counter| (counter.table, counter.next.to_string())).collect())
}

/// The statements that move those of the session's database up to these positions, as far as their types allow.
pub(super) async fn advancing(inside: &MariadbSession, positions: &[Positions]) -> Answer<Vec<String>> {
    let (types, mut statements) = (inside.texts::<3>(TYPES).await?, Vec::new());
    let all = counters(inside).await?;
    let known = BTreeSet::from_iter(all.iter().map(|counter| counter.table.clone()));
    let new = Vec::from_iter(
        positions.iter().flatten().filter(|(name, _)| !known.contains(*name)).map(|(_, to)| to),
    );
    for Counter { table, next, sequence } in all {
        let highest = || {
            let [_, kind, is_unsigned] = types.iter().find(|[name, ..]| *name == table)?;
            let sizes = [("tinyint", 7), ("smallint", 15), ("mediumint", 23), ("int", 31)];
            let bits = sizes.iter().find(|(name, _)| name == kind)?.1 + u32::from(is_unsigned == "1");
            Some((1 << bits) - 1)
        };
        let [step, lowest, highest] = sequence.unwrap_or_else(|| [1, 0, highest().unwrap_or(i128::MAX)]);
        // An increment of 0 stands for the server's.
        let direction = if step < 0 { -1 } else { 1 };
        let own = Vec::from_iter(positions.iter().filter_map(|positions| positions.get(&table)));
        // One that the live database lacks may have been renamed or replaced by any new one, unless that is far ahead.
        let is_gone = own.is_empty() && direction > 0;
        let reached = if is_gone { &new } else { &own }.iter().filter_map(|to| to.parse::<i128>().ok());
        let reached = reached.filter(|to| !is_gone || (*to < highest.min(1 << 31) / 2) || next >= 1 << 30);
        let ahead = reached.filter(|to| (lowest..=highest).contains(to) && (to - next) * direction > 0);
        statements.extend(ahead.max_by_key(|to| to * direction).map(|to| match sequence {
            Some(_) => format!("select setval({}, {to}, 0)", sql::name(&table)),
            None => format!("alter table {} auto_increment = {to}", sql::name(&table)),
        }));
    }
    Ok(statements)
}
