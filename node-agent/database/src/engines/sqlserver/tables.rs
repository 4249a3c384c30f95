//! The fencing tables, and how a row is written. They are never altered after release; a new layout gets new names.

/// Whether the tables are there; the last one made tells for all.
pub const MADE: &str =
    "select case when object_id(N'lockkeeper.dbo.audit_1', N'U') is null then N'0' else N'1' end";

/// The tables. A number of the log may need all 64 bits, which no integer of the server has without a sign.
pub const TABLES: [&str; 6] = [
    "if object_id(N'lockkeeper.dbo.target_1', N'U') is null create table lockkeeper.dbo.target_1 (
        name nvarchar(128) not null primary key, address nvarchar(300) not null,
        changed datetime2 not null default sysutcdatetime())",
    "if object_id(N'lockkeeper.dbo.upgrade_grant_1', N'U') is null create table lockkeeper.dbo.upgrade_grant_1 (
        name nvarchar(128) not null, grp nvarchar(128) not null, generation decimal(20, 0) not null,
        idx decimal(20, 0) not null, rollout decimal(20, 0) not null, member nvarchar(128) not null,
        login nvarchar(128) not null, state nvarchar(16) not null, changed datetime2 not null default sysutcdatetime(),
        primary key (name, grp, generation, idx))",
    "if object_id(N'lockkeeper.dbo.door_1', N'U') is null create table lockkeeper.dbo.door_1 (
        name nvarchar(128) not null, grp nvarchar(128) not null, generation decimal(20, 0) not null,
        idx decimal(20, 0) not null, state nvarchar(16) not null, captured nvarchar(max) not null,
        changed datetime2 not null default sysutcdatetime(), primary key (name, grp))",
    "if object_id(N'lockkeeper.dbo.mark_1', N'U') is null create table lockkeeper.dbo.mark_1 (
        name nvarchar(128) not null, grp nvarchar(128) not null, generation decimal(20, 0) not null,
        idx decimal(20, 0) not null, nonce nchar(16) not null, member nvarchar(128) not null,
        changed datetime2 not null default sysutcdatetime(), primary key (name, grp))",
    // Databases of ours that are made beside the target, written down before they are made.
    "if object_id(N'lockkeeper.dbo.beside_1', N'U') is null create table lockkeeper.dbo.beside_1 (
        name nvarchar(128) not null, grp nvarchar(128) not null, beside nvarchar(128) not null,
        changed datetime2 not null default sysutcdatetime(), primary key (name, grp, beside))",
    "if object_id(N'lockkeeper.dbo.audit_1', N'U') is null create table lockkeeper.dbo.audit_1 (
        id bigint identity primary key, at datetime2 not null default sysutcdatetime(), name nvarchar(128) not null,
        grp nvarchar(128) not null, generation decimal(20, 0) not null, idx decimal(20, 0) not null,
        rollout decimal(20, 0) not null, member nvarchar(128) not null, act nvarchar(32) not null,
        detail nvarchar(max) not null)",
];

/// Writes a row over the one of the same key, or as a new one. The lock of the act keeps everybody else away in between.
pub fn upsert(table: &str, key: &[(&str, String)], values: &[(&str, String)]) -> String {
    let pairs = |list: &[(&str, String)], between: &str| {
        list.iter().map(|(column, value)| format!("{column} = {value}")).collect::<Vec<_>>().join(between)
    };
    let all: Vec<&(&str, String)> = key.iter().chain(values).collect();
    let columns: Vec<&str> = all.iter().map(|(column, _)| *column).collect();
    let literals: Vec<&str> = all.iter().map(|(_, value)| value.as_str()).collect();
    format!(
        "update lockkeeper.dbo.{table} set {}, changed = sysutcdatetime() where {}; \
         if @@rowcount = 0 insert into lockkeeper.dbo.{table} ({}) values ({})",
        pairs(values, ", "),
        pairs(key, " and "),
        columns.join(", "),
        literals.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_changed_or_made() {
        let key = [("name", "N'app'".to_owned())];
        assert_eq!(
            upsert("target_1", &key, &[("address", "N'db1:1433'".to_owned())]),
            "update lockkeeper.dbo.target_1 set address = N'db1:1433', changed = sysutcdatetime() where name = N'app'; \
             if @@rowcount = 0 insert into lockkeeper.dbo.target_1 (name, address) values (N'app', N'db1:1433')"
        );
    }

    #[test]
    fn the_last_table_tells_for_all() {
        assert!(TABLES.iter().all(|table| table.contains("is null create table lockkeeper.dbo.")));
        assert!(TABLES.last().is_some_and(|table| table.contains("audit_1")) && MADE.contains("audit_1"));
    }
}
