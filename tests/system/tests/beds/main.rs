//! Everything that needs hosts with a network between them, in one program: it is linked once, and several beds run at once.

mod alfresco;
mod alfresco_mysql;
mod by_day;
mod by_hand;
mod clones;
mod keycloak_mysql;
mod kinto;
mod kinto_adopt;
mod kinto_health_url;
mod kinto_hold;
mod kinto_stay;
mod kinto_takeover;
mod profisee;
mod prysm;
mod rehearsal;
mod samples;
mod setup;
mod trial;
mod trial_local;
mod uwm;
mod uwm_script;
mod windows;
