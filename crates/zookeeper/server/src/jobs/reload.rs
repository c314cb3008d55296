//! Gives a running member the server lines and the whitelist of its edited configuration file.

mod own_line;

use crate::peers::other_members;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::settings::Settings;
use crate::settings::engine;
use config::Config;
use std::sync::Arc;

/// Applies the server lines of `edited`, provided that the server could also start with it.
/// Returns them, separated by spaces.
///
/// # Errors
/// Why the member keeps its lines.
pub(crate) fn reload_server_lines(
    state: &Arc<SharedServerState>,
    edited: Config,
) -> Result<String, String> {
    let config = &state.settings.config;
    let running = config.ensemble.as_ref().ok_or("a standalone server needs a restart")?;
    let edited = Settings::new(edited, String::new());
    let ensemble = edited.config.ensemble.as_ref().ok_or(STANDALONE)?;
    edited.member_config().map_err(|error| error.to_string())?;
    if ensemble.me != running.me {
        return Err("this member's own id has changed: restart it".to_owned());
    }
    let former = state.published.role_status().and_then(|it| it.details.server_lines.clone());
    let response = ensemble.committed.file_text().replace('\n', " ");
    let is_dynamic = config.features.reconfig && edited.config.features.reconfig;
    if is_dynamic && former.as_ref().is_some_and(|it| it.has_same_members(&ensemble.committed)) {
        return Ok(response); // the operator has edited only the whitelist
    }
    if let Some(address) = own_line::changed_address(config, running, ensemble.own_server()) {
        return Err(format!(
            "this member's own addresses have changed ({address}): put its own line back as it \
             was, or restart it"
        ));
    }
    if ensemble.engine.kind != running.engine.kind
        || edited.config.features.reconfig != config.features.reconfig
    {
        return Err("engine and reconfigEnabled change only in a restart".to_owned());
    }
    if running.is_diskless_observer() && ensemble.votes() {
        return Err("this observer has no data on disk: restart it as a voter".to_owned());
    }
    let settings = engine::shared_settings(&state.settings, running);
    state.with_driver(|driver| driver.reload_server_lines(&ensemble.committed, settings))?;
    if let Some(former) = former.filter(|it| *it != ensemble.committed) {
        *lock(&state.published.former_server_lines) = Some(former.to_string());
    }
    state.drive_until_idle();
    other_members::save_server_lines(&edited.config);
    tracing::info!(lines = ?ensemble.committed.file_text(), "reloaded the server lines");
    Ok(response)
}

/// Applies `4lw.commands.whitelist` of `edited`. Returns the words that clients may now use.
///
/// `quorate ensemble change` needs `qsts`, often when the quorum allows no restart.
pub(crate) fn reload_whitelist(state: &SharedServerState, edited: &Config) -> String {
    let words = state.settings.replace_whitelist(edited).join(",");
    tracing::info!(words, "reloaded the whitelist");
    words
}

const STANDALONE: &str = "the file now describes a standalone server, which would not start on \
                          this data: add standaloneEnabled=false";
