//! The laboratory's links (URLs), each of which holds a script.

/// Runs the input as a script: the first line has a system's settings, and each further line is a
/// command. The system is cheap to simulate, so that fuzzing spends its time in the parsers. Every
/// input must get a JSON response.
pub(crate) fn link(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let mut lines = text.lines();
    let system = format!("quorums {}", lines.next().unwrap_or_default());
    let commands: Vec<_> = lines.collect();
    let script = serde_json::json!({
        "run": {"version": 1, "systems": [system], "seed": "1", "commands": commands, "until": 900_000}
    });
    let response: serde_json::Value =
        serde_json::from_str(&lab::respond(script.to_string().as_bytes())).expect("JSON");
    assert!(response["error"].is_string() || response["playback"].is_object());
}
