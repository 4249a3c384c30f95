//! The shipped host against real things: processes, a real HAProxy, sockets, directories.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[path = "host/accounts.rs"]
mod accounts;
#[path = "host/apache.rs"]
mod apache;
#[path = "host/apart.rs"]
mod apart;
#[path = "host/balancer.rs"]
mod balancer;
#[path = "host/balancer_away.rs"]
mod balancer_away;
#[path = "host/balancer_setups.rs"]
mod balancer_setups;
#[path = "host/balancer_site.rs"]
mod balancer_site;
#[path = "host/carried_files.rs"]
mod carried_files;
#[path = "host/clean_up.rs"]
mod clean_up;
#[path = "host/examination.rs"]
mod examination;
#[path = "host/exits.rs"]
mod exits;
#[path = "host/files.rs"]
mod files;
#[path = "host/front.rs"]
mod front;
#[path = "host/health_url.rs"]
mod health_url;
#[path = "host/hold.rs"]
mod hold;
#[path = "host/hold_harm.rs"]
mod hold_harm;
#[path = "host/hold_setup.rs"]
mod hold_setup;
#[path = "host/in_place.rs"]
mod in_place;
#[path = "host/jobs.rs"]
mod jobs;
#[path = "host/migration_files.rs"]
mod migration_files;
#[path = "host/nginx.rs"]
mod nginx;
#[path = "host/nlb.rs"]
mod nlb;
#[path = "host/old_processes.rs"]
mod old_processes;
#[path = "host/probes.rs"]
mod probes;
#[path = "host/program.rs"]
mod program;
#[path = "host/proxy.rs"]
mod proxy;
#[path = "host/release_files.rs"]
mod release_files;
#[path = "host/responses.rs"]
mod responses;
#[path = "host/round_trip.rs"]
mod round_trip;
#[path = "host/service.rs"]
mod service;
#[path = "host/site_files.rs"]
mod site_files;
#[path = "host/stay.rs"]
mod stay;
#[path = "host/steps.rs"]
mod steps;
#[path = "host/support.rs"]
mod support;
#[path = "host/systemd.rs"]
mod systemd;
#[path = "host/time_limits.rs"]
mod time_limits;
#[path = "host/units.rs"]
mod units;
#[path = "host/unused.rs"]
mod unused;
#[path = "host/upgrade.rs"]
mod upgrade;
#[path = "host/web.rs"]
mod web;
#[path = "host/windows.rs"]
mod windows;
