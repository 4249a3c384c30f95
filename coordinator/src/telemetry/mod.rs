//! Logs and traces: one subscriber for the process, with spans exported by OTLP when an endpoint is named.
//!
//! Knows nothing about rollouts but their span tree, which [`tree`] makes of a finished one.

pub mod tree;

pub mod metrics;

use opentelemetry::{KeyValue, trace::TracerProvider as _};
use opentelemetry_otlp::{SpanExporter, WithExportConfig as _};
use opentelemetry_sdk::{Resource, trace::SdkTracerProvider};
use std::{fs::File, io::IsTerminal as _, path::PathBuf, sync::Arc, time::Duration};
use tracing_subscriber::{
    EnvFilter, Layer as _, fmt::writer::BoxMakeWriter, layer::SubscriberExt as _,
    util::SubscriberInitExt as _,
};

/// One export; a collector that takes longer loses spans, never holds up a rollout.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Under this name warnings and errors stand in the application log of Windows.
#[cfg(windows)]
pub const EVENT_SOURCE: &str = "Lockkeeper";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TelemetryConfig {
    /// OTLP gRPC endpoint such as `http://127.0.0.1:4317`; none: no traces.
    pub otlp: Option<String>,
    /// Filter of logs, such as `info` or `lockkeeper=debug`.
    pub filter: String,
    /// Logs as JSON lines instead of text.
    pub json: bool,
    /// Where logs are appended; none: to stderr.
    pub file: Option<PathBuf>,
    /// This node's name, on every span.
    pub instance: String,
}

#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    #[error("LK3401: log filter {filter:?}: {detail}")]
    Filter { filter: String, detail: String },
    #[error("LK3402: OTLP endpoint: {0}")]
    Endpoint(String),
    #[error("LK3404: logs cannot be written to {}", path.display())]
    File {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("LK3403: logs were set up already")]
    Twice,
}

/// Keeps the exporter; ends it when told.
#[derive(Debug, Default)]
pub struct Telemetry {
    provider: Option<SdkTracerProvider>,
    /// For spans that are made of the replicated state, see [`tree`].
    exporter: Option<SpanExporter>,
}

impl Telemetry {
    /// Sets up the process's logs (to stderr) and traces. Must run inside the runtime, because the exporter's
    /// connection does.
    pub fn start(config: &TelemetryConfig) -> Result<Self, TelemetryError> {
        // openraft tells each lost heartbeat at warn, which is ours to tell once; who wants it names it.
        let quiet = if config.filter.contains("openraft") { "" } else { "openraft=error," };
        let filter = EnvFilter::try_new(format!("{quiet}{}", config.filter))
            .map_err(|e| TelemetryError::Filter { filter: config.filter.clone(), detail: e.to_string() })?;
        // A file or the systemd journal would keep the colours as rubbish.
        let colours =
            std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|no| no.is_empty());
        let writer = match &config.file {
            None => BoxMakeWriter::new(std::io::stderr),
            Some(path) => {
                let file = File::options().create(true).append(true).open(path);
                BoxMakeWriter::new(Arc::new(
                    file.map_err(|source| TelemetryError::File { path: path.clone(), source })?,
                ))
            }
        };
        let colours = colours && config.file.is_none();
        let logs = tracing_subscriber::fmt::layer().with_writer(writer).with_ansi(colours);
        let logs = if config.json { logs.json().flatten_event(true).boxed() } else { logs.boxed() };
        let telemetry = match &config.otlp {
            None => Self::default(),
            Some(endpoint) => Self::exporting(endpoint, &config.instance)?,
        };
        // What is exported does not depend on what is logged: a quiet log still has whole traces of our own spans.
        let traces = telemetry.provider.as_ref().map(|provider| {
            let tracer = provider.tracer("lockkeeper");
            let ours = tracing_subscriber::filter::Targets::new()
                .with_target("lockkeeper", tracing::Level::INFO)
                .with_target("lockkeeper_agent", tracing::Level::INFO)
                .with_target("lockkeeper_coordinator", tracing::Level::INFO);
            tracing_opentelemetry::layer().with_tracer(tracer).with_filter(ours)
        });
        let all = tracing_subscriber::registry().with(logs.with_filter(filter)).with(traces);
        // Of a service nobody sees a console, and a site's monitoring reads the event log. The file has all of it in any case.
        #[cfg(windows)]
        let all = all.with(config.file.as_ref().and_then(|_| {
            let ours =
                tracing_subscriber::filter::Targets::new().with_target("lockkeeper", tracing::Level::WARN);
            Some(tracing_layer_win_eventlog::EventLogLayer::new(EVENT_SOURCE).ok()?.with_filter(ours))
        }));
        all.try_init().map_err(|_| TelemetryError::Twice)?;
        Ok(telemetry)
    }

    fn exporting(endpoint: &str, instance: &str) -> Result<Self, TelemetryError> {
        let exporter = || {
            SpanExporter::builder()
                .with_tonic()
                .with_endpoint(endpoint)
                .with_timeout(EXPORT_TIMEOUT)
                .build()
                .map_err(|e| TelemetryError::Endpoint(e.to_string()))
        };
        let resource = Resource::builder()
            .with_service_name("lockkeeper")
            .with_attribute(KeyValue::new("service.instance.id", instance.to_owned()))
            .build();
        let provider = SdkTracerProvider::builder()
            .with_batch_exporter(exporter()?)
            .with_resource(resource.clone())
            .build();
        let mut whole = exporter()?;
        opentelemetry_sdk::trace::SpanExporter::set_resource(&mut whole, &resource);
        Ok(Self { provider: Some(provider), exporter: Some(whole) })
    }

    /// Takes the exporter for whole trees; none when nothing is exported.
    pub fn take_exporter(&mut self) -> Option<SpanExporter> {
        self.exporter.take()
    }

    /// Sends what is still held and ends.
    pub fn shutdown(self) {
        if let Some(provider) = self.provider
            && let Err(error) = provider.shutdown_with_timeout(EXPORT_TIMEOUT)
        {
            tracing::debug!(%error, "spans were lost at the end");
        }
    }
}
