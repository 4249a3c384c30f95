//! UpgradeDatabase as a step: one run of the vendor's tool per migration attempt, verified by the schema it leaves.
//!
//! The tool runs in a unit; its temporary login reaches it through its environment or a 0600 file that is removed as soon as
//! the tool has ended. It has succeeded only if it says so, the schema agrees, and it left no mark of a failure.

use super::{fingerprint::at_backup, login_file, together, watch};
use crate::{
    HostCode,
    exec::Job,
    spawn::{End, RunResult, spool::private_dirs},
    steps::{
        Steps,
        run::{what, with_dialog},
    },
    template::Values,
};
use lockkeeper_agent::host::{BUSY, Failure, Postcheck, Precheck, REACHED_END, Unit, Work};
use lockkeeper_core::{
    ids::MemberName,
    plan::{
        StepValue,
        action::{Action, CommandSpec, CredentialDelivery, UpgradeDatabase},
    },
};
use lockkeeper_database::lockout::schema_state::{SchemaState, same};
use lockkeeper_platform::fs::{self as platform, OpenOptionsExt as _};
use secrecy::{ExposeSecret, SecretString};
use std::{
    collections::BTreeMap,
    fs::OpenOptions,
    io::Write,
    path::{Path, PathBuf},
};

/// Names the member that runs the tool, in the tool's environment.
const MEMBER_VARIABLE: &str = "LOCKKEEPER_MEMBER";

/// The one value of the adapter's list that nobody may see.
const SECRET_VALUE: &str = "credential.password";

/// The file that holds the tool's login, without an ending.
const CREDENTIAL: &str = "credential";

impl Steps {
    fn credential_file(&self, work: &Work) -> PathBuf {
        let name = match &work.action {
            Action::UpgradeDatabase(step) => credential_name(step),
            _ => CREDENTIAL.to_owned(),
        };
        self.attempt(work).file(&name)
    }

    /// Removes the credential's file, if there is one.
    pub(crate) fn forget_credential(&self, work: &Work) {
        if let Err(failure) = crate::service::stay::remove(&self.credential_file(work)) {
            tracing::warn!(error = failure.message(), "the credential's file could not be removed");
        }
    }

    pub(crate) async fn look_upgraded(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
    ) -> Result<Precheck, Failure> {
        if let Some(running) = self.unit_of(work)? {
            return Ok(running);
        }
        let step = &at_backup(work, step);
        let (schema_state, value) =
            self.engines.during(work, &step.database)?.schema_state(&step.schema, false).await?;
        Ok(match schema_state {
            // A tool may write the version before its patches run: one that broke off in between reads the same.
            SchemaState::Finished if step.resumes => Precheck::Ready { captured: String::new() },
            SchemaState::Finished => Precheck::Mismatch {
                expected: format!("schema {}, as before", step.schema.before),
                found: format!(
                    "schema {value}, written by a migration that was not seen to finish, and the tool \
                     does not resume"
                ),
            },
            SchemaState::AsBefore => Precheck::Ready { captured: String::new() },
            // Without a value before there is no untouched; the plan that has none says so on its first page.
            SchemaState::Touched if step.resumes || step.schema.before.is_empty() => {
                Precheck::Ready { captured: String::new() }
            }
            SchemaState::Touched => Precheck::Mismatch {
                expected: format!("schema {}, unmodified", step.schema.before),
                found: format!("schema {value}, and the tool does not resume"),
            },
        })
    }

    async fn upgrade_values(&self, work: &Work, step: &UpgradeDatabase) -> Result<Values, Failure> {
        let mut values = self.values(work);
        let held = self.engines.during(work, &step.database)?.migration_values(work).await?;
        add_login(&mut values, held);
        Ok(values)
    }

    pub(crate) async fn upgrade(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
        started: &(dyn Fn(Unit) + Send + Sync),
    ) -> Result<(), Failure> {
        let attempt = self.attempt(work);
        let values = self.upgrade_values(work, step).await?;
        let command = with_dialog(&step.command, &step.by_hand);
        // That of an earlier grant would keep its ports.
        self.end_first_start().await?;
        let saves = self.save_migration_files(work, step).await?;
        if let Some(until) = step.until.as_ref().filter(|until| until.stays) {
            self.note_stay(work, until, self.credential_file(work))?;
        }
        let job = tool_job(step, command, values, &work.me, &self.credential_file(work))?;
        let place = super::Place {
            program: &self.settings.program,
            targets: &work.targets,
            credential: self.credential_file(work),
            saves,
            image: None,
        };
        let job = place.prepared(step, job).await?;
        self.note_rows(work, step).await;
        attempt.noting(self.watched(work, step, self.units.run(&attempt.name, job, started))).await
    }

    /// Waits for the tool while monitoring the lockout, and checks both. A breach is reported before the tool's
    /// result.
    pub(crate) async fn watched(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
        tool: impl Future<Output = Result<RunResult, Failure>>,
    ) -> Result<String, Failure> {
        let told = self.watching_sessions(work, step, tool).await;
        if told.is_err() {
            self.give_up_stay(work).await;
        }
        if let Err(failure) = self.settle_migration_files(work).await {
            tracing::warn!(%failure, "the migration's files could not be recorded; the next step tries again");
        }
        told
    }

    /// The attempt's own failure is what people are told; the next start or stop of the service tries this again.
    pub(crate) async fn give_up_stay(&self, work: &Work) {
        if let Err(failure) = self.end_failed_stay(work).await {
            tracing::warn!(%failure, "the first start of a failed upgrade still runs");
        }
    }

    async fn watching_sessions(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
        tool: impl Future<Output = Result<RunResult, Failure>>,
    ) -> Result<String, Failure> {
        let mut watched = vec![(self.engines.during(work, &step.database)?, work.clone())];
        for (other, on_other) in together::on_others(work) {
            watched.push((self.engines.during(work, other)?, on_other));
        }
        let watch_all = || async {
            for (adapter, work) in &watched {
                adapter.watch(work).await?;
            }
            Ok(())
        };
        let (result, breach) = watch::beside(tool, watch_all).await;
        if !step.stays() {
            self.forget_credential(work);
        }
        let told = match self.unless_cut_off_in_switch(work, step, result).await {
            Err(not_begun) if not_begun.code == BUSY => Err(not_begun),
            result => {
                let result = result?;
                // Those of the switch before it.
                let notes = if step.installs.is_some() {
                    crate::release::steps::install::notes(&result)
                } else {
                    String::new()
                };
                self.upgraded(work, step, &result).await.map(|told| notes + &told)
            }
        };
        let Some(breach) = breach else { return told };
        let breach = Failure::from(breach);
        let told = told.unwrap_or_else(|failure| failure.to_string());
        Err(Failure { text: format!("{}; {told}", breach.text), ..breach })
    }

    /// What the tool's end means. Its failure stands, whatever the schema reads.
    async fn upgraded(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
        result: &RunResult,
    ) -> Result<String, Failure> {
        let failure = match self.ended(work, &step.command, result) {
            Ok(told) => {
                return Ok(match &result.end {
                    End::Through(proof) => {
                        format!("{} {REACHED_END}: {proof}", what(&step.command))
                    }
                    End::Exited(code) if told.is_empty() => {
                        format!("{} exited with status {code}", what(&step.command))
                    }
                    end if told.is_empty() => format!("{} ended with {end:?}", what(&step.command)),
                    _ => told,
                });
            }
            // The schema is checked before the tool is started again.
            Err(failure) if failure.code == BUSY => return Err(failure),
            Err(failure) => failure,
        };
        let step = &at_backup(work, step);
        match self.engines.during(work, &step.database)?.schema_state(&step.schema, false).await {
            Ok((schema_state, value)) => {
                Err(Failure { text: format!("{}; {}", failure.text, left(schema_state, &value)), ..failure })
            }
            Err(unread) => Err(Failure {
                text: format!("{}; the schema could not be read: {unread}", failure.text),
                ..failure
            }),
        }
    }

    pub(crate) async fn prove_upgraded(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
    ) -> Result<Postcheck, Failure> {
        let attempt = self.attempt(work);
        let step = &at_backup(work, step);
        // A note is left only when the tool ended well.
        let ended_well = attempt.note()?.is_some();
        let (schema_state, value) =
            self.engines.during(work, &step.database)?.schema_state(&step.schema, ended_well).await?;
        let before = if step.schema.before.is_empty() { "unknown" } else { &step.schema.before };
        Ok(match schema_state {
            SchemaState::Finished if ended_well => {
                for database in work.targets.migrated_by(&step.database) {
                    let left = self.engines.during(work, database)?.foreign_locks().await?;
                    if let Some(mark) = left.locks.iter().find(|lock| lock.is_failed_migration()) {
                        let text = format!(
                            "{} reported success, but recorded a failed migration: {}",
                            what(&step.command),
                            mark.lock
                        );
                        return Ok(Postcheck::Refuted(HostCode::CommandFailed.failure(text)));
                    }
                }
                let rows = match self.compare_rows(work, step).await {
                    Ok(remark) => remark,
                    Err(loss) => {
                        let text = format!(
                            "{loss}. If that is normal for these tables, list them as trial.may_empty"
                        );
                        return Ok(Postcheck::Refuted(HostCode::CommandFailed.failure(text)));
                    }
                };
                let mut done =
                    attempt.done(format!("schema {before} -> {value}, migration finished{rows}"))?;
                if step.schema.by_fingerprint() && same(&value, before) {
                    done.evidence.push_str(" by its own report; the catalog is unchanged");
                }
                // With this, the end of the attempt compares no rows to learn what an unchanged version hides.
                if step.schema.by_fingerprint() || same(&value, before) {
                    done.outputs.insert(StepValue::CatalogMigrated.of(&step.database), value);
                }
                for other in work.targets.migrated_with(&step.database) {
                    let (_, value) =
                        self.engines.during(work, other)?.schema_state(&step.schema, true).await?;
                    done.evidence.push_str(&format!("; {other} has schema {value}"));
                    done.outputs.insert(StepValue::CatalogMigrated.of(other), value);
                }
                if step.stays() && self.first_start(work)?.runs() {
                    done.evidence.push_str("; it stays in service");
                    done.outputs.insert(StepValue::StayUnit.of(&step.database), attempt.name);
                }
                Postcheck::Proven(done)
            }
            SchemaState::Finished => {
                Postcheck::Refuted(HostCode::CommandFailed.failure(left(schema_state, &value)))
            }
            SchemaState::AsBefore | SchemaState::Touched => {
                let expected = match step.schema.after.trim() {
                    "" => "a different version, not lower than before".to_owned(),
                    after => format!("{after:?}"),
                };
                Postcheck::Refuted(HostCode::CommandFailed.failure(format!(
                    "{} reported success, but the schema reads {value:?}, and {expected} was expected; \
                     {}. If the migration did finish, schema.query or schema.after is wrong",
                    what(&step.command),
                    left(schema_state, &value)
                )))
            }
        })
    }
}

/// What a failed attempt left, as far as the schema's version tells. The rest is determined once nobody can write any more.
fn left(schema_state: SchemaState, value: &str) -> String {
    match schema_state {
        SchemaState::AsBefore => format!("the schema version is still {value}"),
        SchemaState::Finished => {
            format!("the database has the new version (schema {value}), but its migration did not finish")
        }
        SchemaState::Touched => format!("the database was modified (schema {value})"),
    }
}

/// Adds what a database's adapter tells of the tool's login.
pub(crate) fn add_login(values: &mut Values, held: BTreeMap<String, SecretString>) {
    for (name, value) in held {
        if name == SECRET_VALUE {
            values.secret(name, value);
        } else {
            values.plain(name, value.expose_secret());
        }
    }
}

/// Named like its template, because many tools tell a file's format by its ending.
pub(crate) fn credential_name(step: &UpgradeDatabase) -> String {
    let ending = match &step.credential {
        CredentialDelivery::FileTemplate { template } => template_ending(template),
        CredentialDelivery::None
        | CredentialDelivery::Environment { .. }
        | CredentialDelivery::Application { .. } => None,
    };
    ending.map_or_else(|| CREDENTIAL.to_owned(), |ending| format!("{CREDENTIAL}.{ending}"))
}

/// The vendor's tool with its login, which is written to `credential` if it reads a file.
pub(crate) fn tool_job(
    step: &UpgradeDatabase,
    mut command: CommandSpec,
    mut values: Values,
    member: &MemberName,
    credential: &Path,
) -> Result<Job, Failure> {
    // The command is the same on every member that may be elected; which one was is told here.
    command.env.entry(MEMBER_VARIABLE.to_owned()).or_insert_with(|| member.to_string());
    match &step.credential {
        CredentialDelivery::None => {}
        CredentialDelivery::Environment { variables } => command.env.extend(variables.clone()),
        CredentialDelivery::Application { variables, .. } => {
            command.env.extend(variables.clone());
            let login = crate::exec::launch::Login::VARIABLES.into_iter().zip([
                "{credential.user}",
                "{credential.password}",
                "{credential.host}:{credential.port}",
            ]);
            // SQLite has no logins.
            command.env.extend(
                login
                    .filter(|(_, slot)| values.private(slot).is_ok())
                    .map(|(name, slot)| (name.to_owned(), slot.to_owned())),
            );
        }
        CredentialDelivery::FileTemplate { template } => {
            write_credential(credential, &login_file::filled(template, &values)?)?;
            values.plain("credential.file", credential.display().to_string());
        }
    }
    Ok(Job::new(&values.command(&command)?, values.secrets()).until(step.until.clone()))
}

/// `kinto.ini.template` and `kinto.ini` both end in `ini`.
fn template_ending(template: &str) -> Option<&str> {
    let path = std::path::Path::new(template);
    let path = match path.extension().and_then(|e| e.to_str()) {
        Some("template" | "tmpl" | "tpl" | "in") => std::path::Path::new(path.file_stem()?),
        Some(_) | None => path,
    };
    path.extension()?.to_str()
}

/// The file is the vendor tool's to read for as long as it runs, so it cannot be a pipe; the directory is 0700.
pub(crate) fn write_credential(path: &Path, text: &[u8]) -> Result<(), Failure> {
    let failed = |e: std::io::Error| HostCode::Files.failure(format!("writing {}: {e}", path.display()));
    private_dirs(path.parent().unwrap_or(std::path::Path::new("/")))?;
    // Left by an earlier life of this attempt that did not come to start the tool.
    let _earlier = std::fs::remove_file(path);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map_err(failed)?;
    file.write_all(text).map_err(failed)?;
    platform::sync_all(&file).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::template_ending;

    #[test]
    fn the_ending_is_that_of_the_file_the_template_makes() {
        assert_eq!(template_ending("/etc/app/app.ini.template"), Some("ini"));
        assert_eq!(template_ending("/etc/app/app.properties"), Some("properties"));
        assert_eq!(template_ending("/etc/app/secret.template"), None);
        assert_eq!(template_ending("/etc/app.d/secret"), None);
    }
}
