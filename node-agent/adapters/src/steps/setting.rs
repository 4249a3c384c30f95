//! Settings of a profile as steps: the current value is read and recorded as a temporary change before it is changed, and read
//! back after every change. Knows only the profile's two commands, or that the database's adapter switches it, not what a setting
//! means.

use super::{
    Steps, reading_back,
    run::{what, with_dialog},
};
use crate::{
    HostCode,
    exec::{Job, direct, unit::UnitFacts},
    template::Values,
    windows::application,
};
use lockkeeper_agent::host::{Blocked, Done, Failure, Postcheck, Precheck, Unit, Work};
use lockkeeper_core::{
    cluster::ServerSetting,
    ids::SettingName,
    plan::action::{BuiltInSetting, CommandSpec, Setting},
};
use lockkeeper_database::{DatabaseAdapter, DatabaseCode, ServerSettings};

fn server_settings(adapter: &dyn DatabaseAdapter) -> Result<&dyn ServerSettings, Failure> {
    let unsupported = || DatabaseCode::Unsupported.refuse("this engine has no such setting").into();
    adapter.settings().ok_or_else(unsupported)
}

/// What a setting is given back as: what was captured, else what the plan says it was; else it was never changed.
pub(crate) fn before<'a>(work: &'a Work, setting: &'a Setting) -> &'a str {
    let planned = Some(setting.before.as_str()).filter(|before| !before.is_empty());
    work.captured.as_deref().or(planned).unwrap_or(&setting.value)
}

fn strayed(setting: &Setting, now: &str) -> Blocked {
    let write = match setting.built_in {
        Some(_) => "switch it off again on the server".to_owned(),
        None => setting.write.argv.join(" ").replace("{setting.value}", &setting.value),
    };
    Blocked {
        code: HostCode::SettingStrayed.as_str().to_owned(),
        text: format!(
            "{} is {now}, not {}: it was changed from outside during the rollout",
            setting.name, setting.value
        ),
        remedy: format!("find out who changed it and what else was changed, then {write}"),
    }
}

fn unread(setting: &Setting, failure: &Failure) -> Blocked {
    Blocked {
        code: HostCode::SettingUnread.as_str().to_owned(),
        text: format!(
            "cannot determine whether {} is still {}: {}",
            setting.name,
            setting.value,
            failure.message()
        ),
        remedy: match setting.built_in {
            Some(_) => "make the servers reachable for the administrator's login".to_owned(),
            None => format!("fix the command that reads it: {}", what(&setting.read)),
        },
    }
}

/// What a command prints that says what a setting is.
pub(crate) async fn printed(
    values: &Values,
    name: &SettingName,
    read: &CommandSpec,
) -> Result<String, Failure> {
    let result = direct::run(&Job::of_site(&values.command(read)?, values.secrets())).await?;
    result.check_exit(&what(read), &read.success)?;
    let (value, missing) = if application::asks_start_type(&read.argv) {
        // It is written in one word and told in ten lines.
        (application::start_type(&result.stdout).unwrap_or_default(), "reported no start type")
    } else {
        (result.stdout.trim(), "printed nothing")
    };
    if value.is_empty() {
        // Nothing is no value that could be given back.
        let text = format!("{} {missing}, so the value of {name} is unknown", what(read));
        return Err(HostCode::SettingUnread.failure(text));
    }
    Ok(value.to_owned())
}

impl Steps {
    async fn read_setting(&self, work: &Work, setting: &Setting) -> Result<String, Failure> {
        let Some(own) = &setting.built_in else {
            return printed(&self.values(work), &setting.name, &setting.read).await;
        };
        let adapter = self.engines.during(work, &own.database)?;
        Ok(server_settings(adapter.as_ref())?.read(own.setting).await?)
    }

    async fn switch_built_in(
        &self,
        work: &Work,
        own: &BuiltInSetting,
        value: &str,
    ) -> Result<String, Failure> {
        let adapter = self.engines.during(work, &own.database)?;
        let settings = server_settings(adapter.as_ref())?;
        Ok(match value {
            ServerSetting::OFF => settings.switch_off(own.setting, work).await?,
            _ => settings.switch_on(own.setting, &own.version, work).await?,
        })
    }

    /// Whom the switch of a built-in setting waits for.
    pub(crate) async fn setting_wait(&self, work: &Work, setting: &Setting) -> Option<Blocked> {
        let own = setting.built_in.as_ref()?;
        let adapter = self.engines.during(work, &own.database).ok()?;
        Some(Blocked {
            code: DatabaseCode::ServerSetting.as_str().to_owned(),
            text: adapter.settings()?.waits_for(own.setting).await.ok()??,
            remedy: "start the agents of replication; Replication Monitor says why they stand still"
                .to_owned(),
        })
    }

    pub(crate) async fn look_changed(&self, work: &Work, setting: &Setting) -> Result<Precheck, Failure> {
        if let Some(running) = self.unit_of(work)? {
            return Ok(running);
        }
        let captured = self.read_setting(work, setting).await?;
        if captured == setting.value {
            let evidence = format!("{} was {captured} already", setting.name);
            return Ok(Precheck::AlreadyDone(Done { evidence, ..Done::default() }));
        }
        // What is half switched is not brought back to that.
        let captured = if setting.built_in.is_some() { ServerSetting::ON.to_owned() } else { captured };
        Ok(Precheck::Ready { captured })
    }

    pub(crate) async fn look_restored(&self, work: &Work, setting: &Setting) -> Result<Precheck, Failure> {
        if let Some(running) = self.unit_of(work)? {
            return Ok(running);
        }
        if work.captured.is_none() && setting.before.is_empty() {
            let evidence = format!("{} was not changed", setting.name);
            return Ok(Precheck::AlreadyDone(Done { evidence, ..Done::default() }));
        }
        let now = self.read_setting(work, setting).await?;
        if now == before(work, setting) {
            let done = Done { evidence: format!("{} is {now}", setting.name), ..Done::default() };
            return Ok(Precheck::AlreadyDone(reading_back(work, done, &now)));
        }
        Ok(Precheck::Ready { captured: now })
    }

    /// What keeps an installer from starting: something that was changed to make room for it reads otherwise now. It is not set
    /// again unasked, because whoever did that may have done more, such as started a service, and has to know.
    pub(crate) async fn look_held(&self, work: &Work) -> Option<Precheck> {
        for setting in &work.held {
            let mut read = self.read_setting(work, setting).await;
            if read.as_ref().is_err_and(|failure| failure.code == HostCode::SettingUnread.as_str()) {
                // A file that is just written anew is empty for a moment.
                read = self.read_setting(work, setting).await;
            }
            match read {
                Ok(now) if now == setting.value => {}
                Ok(now) => return Some(Precheck::Blocked(strayed(setting, &now))),
                // It could be read when it was changed, and nothing has been installed since.
                Err(failure) if !self.ran_before(work) => {
                    return Some(Precheck::Blocked(unread(setting, &failure)));
                }
                // An earlier attempt of the installer takes away what it belonged to, and what is gone is in nobody's way.
                Err(failure) => {
                    tracing::warn!(%failure, setting = %setting.name, "a changed setting can no longer be read");
                }
            }
        }
        None
    }

    /// Whether an earlier attempt at this step has run its command here.
    fn ran_before(&self, work: &Work) -> bool {
        let now = self.attempt(work);
        let spool = std::fs::read_dir(self.settings.data_dir.join("spool"));
        let mut names =
            spool.into_iter().flatten().flatten().map(|e| e.file_name().to_string_lossy().into_owned());
        names.any(|name| now.follows(&name) && matches!(self.units.known(&name), Ok(UnitFacts::Begun(_))))
    }

    pub(crate) async fn write_setting(
        &self,
        work: &Work,
        setting: &Setting,
        value: &str,
        started: &(dyn Fn(Unit) + Send + Sync),
    ) -> Result<(), Failure> {
        let (attempt, mut values) = (self.attempt(work), self.values(work));
        if let Some(own) = &setting.built_in {
            return attempt.noting(self.switch_built_in(work, own, value)).await;
        }
        values.plain("setting.value", value);
        let write = with_dialog(&setting.write, &setting.by_hand);
        let job = Job::of_site(&values.command(&write)?, values.secrets());
        attempt
            .noting(async {
                let result = self.units.run(&attempt.name, job, started).await?;
                self.ended(work, &setting.write, &result)
            })
            .await
    }

    /// A change may take effect some time after its command returned, so anything else is not yet a failure.
    pub(crate) async fn prove_setting(
        &self,
        work: &Work,
        setting: &Setting,
        value: &str,
    ) -> Result<Postcheck, Failure> {
        let now = self.read_setting(work, setting).await?;
        let evidence = format!("{} is {now}", setting.name);
        if now != value {
            return Ok(Postcheck::NotYet(format!("{evidence}, not {value}")));
        }
        Ok(Postcheck::Proven(reading_back(work, self.attempt(work).done(evidence)?, &now)))
    }

    /// The new release may have removed the setting, so its value is reported but not checked.
    pub(crate) async fn kept(&self, work: &Work, setting: &Setting) -> Done {
        let now = self.read_setting(work, setting).await;
        let evidence = match now {
            Ok(now) => format!("{} stays {now}", setting.name),
            Err(failure) => format!("{} can no longer be read: {failure}", setting.name),
        };
        Done { evidence, ..Done::default() }
    }
}
