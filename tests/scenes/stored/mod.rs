//! What users have stored and typed keeps working. See `tests/stored/README.md`.

mod interface;
mod jobs;
mod newer;
mod older;
#[path = "../../../src/journal/tests/paths.rs"]
mod paths;
mod recording;
mod replay;
mod reports;
