//! What other versions have stored. `tests/stored/README.md` describes the recordings.

mod jobs;
mod recording;
mod replay;
