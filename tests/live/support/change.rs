//! Running, refused and recorded changes of a StatefulSet.

use std::io::{Read, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::traffic::Traffic;
use super::{
    CommandResult, Namespace, WAIT_TIMEOUT, eventually, log, print_screen, run, spawn, truncate,
};

/// A running command, and its output so far.
pub(crate) struct Running {
    child: Child,
    output: Arc<Mutex<String>>,
    listeners: Vec<JoinHandle<()>>,
    /// The clients that work during its question.
    traffic: Option<Traffic>,
}

impl Running {
    /// Starts `kubectl stateful ...`. kubectl replaces its process with the plugin.
    pub(crate) fn begin(namespace: &Namespace, arguments: &[&str]) -> Self {
        Self::spawn(
            namespace
                .program("kubectl")
                .arg("stateful")
                .args(arguments)
                .args(["-n", &namespace.name]),
        )
    }

    /// Starts it, again if it is refused, and returns once it has printed `text`.
    #[track_caller]
    pub(crate) fn begin_until(namespace: &Namespace, arguments: &[&str], text: &str) -> Self {
        eventually("a run that begins", || {
            let mut running = Self::begin(namespace, arguments);
            if running.prints(text) {
                Ok(running)
            } else {
                Err(running.end().stderr)
            }
        })
    }

    /// Starts it on a new terminal, where it can prompt.
    pub(crate) fn at_terminal(namespace: &Namespace, arguments: &[&str]) -> Self {
        let line = format!(
            "kubectl stateful {} -n {}",
            arguments.join(" "),
            namespace.name
        );
        let mut running = Self::spawn(
            namespace
                .program("script")
                .args(["-qefc", &line, "/dev/null"])
                .stdin(Stdio::piped()),
        );
        running.traffic = namespace.traffic_during(arguments);
        running
    }

    fn spawn(command: &mut Command) -> Self {
        let mut child = spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()));
        let output = Arc::<Mutex<String>>::default();
        let (stdout, stderr) = (
            child.stdout.take().expect("stdout"),
            child.stderr.take().expect("stderr"),
        );
        let listeners = vec![listen(stdout, &output), listen(stderr, &output)];
        Self {
            child,
            output,
            listeners,
            traffic: None,
        }
    }

    fn output(&self) -> String {
        self.output
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// `#/#` at the start of the words stands for the counter of any step that has begun.
    fn has_printed(&self, words: &str) -> bool {
        let output = self.output();
        let Some(step) = words.strip_prefix("#/#") else {
            return output.contains(words);
        };
        output.match_indices(step).any(|(start, _)| {
            output[..start]
                .trim_end_matches(|letter: char| letter.is_ascii_digit())
                .ends_with('/')
        })
    }

    /// Waits for this output.
    #[track_caller]
    pub(crate) fn wait_for_output(&mut self, words: &str) {
        eventually(words, || {
            let output = self.output();
            if self.has_printed(words) {
                return Ok(());
            }
            let ended = self.child.try_wait().expect("a child");
            assert!(
                ended.is_none() || self.has_printed(words),
                "ended without \"{words}\": {}",
                self.output()
            );
            Err(output)
        });
    }

    /// Waits for this output. Returns false if the change was refused: on a busy machine a member
    /// may be not ready for a moment.
    #[track_caller]
    pub(crate) fn prints(&mut self, words: &str) -> bool {
        // Tests interrupt a run at a message, so this must notice it at once.
        let began = Instant::now();
        while began.elapsed() < WAIT_TIMEOUT
            && !self.has_printed(words)
            && self.child.try_wait().expect("a child").is_none()
        {
            thread::sleep(Duration::from_millis(10));
        }
        let code = self
            .child
            .try_wait()
            .expect("a child")
            .map(|status| status.code());
        if code.is_some() {
            self.listeners
                .drain(..)
                .for_each(|listener| listener.join().expect("a listener"));
        }
        assert!(
            self.has_printed(words) || code == Some(Some(4)),
            "no \"{words}\": {}",
            self.output()
        );
        self.has_printed(words)
    }

    /// Takes the default of a menu, waits for the question, and types `y` or the word that it asks
    /// for. Any traffic changes the database before the answer.
    #[track_caller]
    pub(crate) fn confirm(&mut self) {
        let traffic = self.traffic.clone();
        self.confirm_after(|| traffic.iter().for_each(Traffic::change_database));
    }

    /// The same with another way to spend the time between question and answer.
    #[track_caller]
    pub(crate) fn confirm_after(&mut self, think: impl FnOnce()) {
        let mut has_chosen = false;
        let word = eventually("a question", || {
            let output = self.output();
            if output.contains("choose a candidate") && !std::mem::replace(&mut has_chosen, true) {
                self.answer("");
            }
            assert!(!output.contains("refused"), "{output}");
            confirmation(&output).map(str::to_owned).ok_or(output)
        });
        think();
        self.answer(&word);
    }

    /// Waits for its end, and fails as soon as it prints this text.
    #[track_caller]
    pub(crate) fn wait_for_end_without(&mut self, text: &str) {
        eventually("the end of a change", || {
            let ended = self.child.try_wait().expect("a child");
            let output = self.output();
            assert!(!output.contains(text), "{output}");
            ended.map(drop).ok_or(output)
        });
    }

    /// Confirms the plan again whenever it has changed during the question, as with a container
    /// that crashes. Returns at the end of the command.
    pub(crate) fn confirm_changed_plans(&mut self) {
        self.confirm_after_each("the cluster changed since");
    }

    /// Confirms every plan of a command that has several. Returns at its end.
    pub(crate) fn confirm_each_plan(&mut self) {
        self.confirm_after_each("plan for ");
    }

    /// Answers the question that follows each occurrence of this text, until the command ends.
    fn confirm_after_each(&mut self, text: &str) {
        let mut confirmed = 0;
        eventually("the end of a change", || {
            let output = self.output();
            if let Some(word) = output.split(text).nth(confirmed + 1).and_then(confirmation) {
                self.answer(word);
                confirmed += 1;
            }
            self.child
                .try_wait()
                .expect("a child")
                .map(drop)
                .ok_or(output)
        });
    }

    /// Types a line and Enter.
    pub(crate) fn answer(&mut self, line: &str) {
        let keyboard = self.child.stdin.as_mut().expect("a terminal");
        keyboard
            .write_all(format!("{line}\r").as_bytes())
            .expect("a keyboard");
    }

    /// Sends a signal: `-INT`.
    pub(crate) fn signal(&self, signal: &str) {
        run("kill", &[signal, &self.child.id().to_string()]).ok();
    }

    /// Sends a signal, unless the command has ended.
    pub(crate) fn try_signal(&mut self, signal: &str) {
        if self.child.try_wait().expect("a child").is_none() {
            self.signal(signal);
        }
    }

    /// Waits until this share of the steps has begun, and returns that line of the progress. `None`
    /// if the command ends before.
    pub(crate) fn until_progress(&mut self, share: f64) -> Option<String> {
        let share_of = |line: &str| {
            let (step, steps) = line.split(' ').next()?.split_once('/')?;
            Some(step.parse::<f64>().ok()? / steps.parse::<f64>().ok()?)
        };
        while self.child.try_wait().expect("a child").is_none() {
            let output = self.output();
            if let Some(line) = output.lines().find(|line| share_of(line) > Some(share)) {
                return Some(line.to_owned());
            }
            thread::sleep(Duration::from_millis(20));
        }
        None
    }

    /// The same for a restart of three members, which prints only a line for each of them.
    pub(crate) fn until_share_of_restart(&mut self, share: f64) -> Option<String> {
        const SHORTEST_RESTART: Duration = Duration::from_secs(6);
        let members = 3.0 * share;
        while self.child.try_wait().expect("a child").is_none() {
            let restarted: f64 = self
                .output()
                .matches("ready and in sync")
                .fold(0.0, |sum, _| sum + 1.0);
            if restarted >= members.floor() {
                let delay = SHORTEST_RESTART.mul_f64(members.fract());
                thread::sleep(delay);
                let is_running = self.child.try_wait().expect("a child").is_none();
                return is_running.then(|| format!("{delay:.1?} after {restarted} members"));
            }
            thread::sleep(Duration::from_millis(100));
        }
        None
    }

    /// Waits for its end. Standard output and standard error are combined.
    #[track_caller]
    pub(crate) fn end(mut self) -> CommandResult {
        let code = eventually("the end of a change", || {
            match self.child.try_wait().expect("a child") {
                Some(status) => Ok(status.code().unwrap_or(-1)),
                None => Err(self.output()),
            }
        });
        for listener in self.listeners.drain(..) {
            listener.join().expect("a listener");
        }
        print_screen(&self.output());
        CommandResult {
            code,
            stdout: String::new(),
            stderr: self.output(),
        }
    }
}

fn listen(mut from: impl Read + Send + 'static, into: &Arc<Mutex<String>>) -> JoinHandle<()> {
    let into = Arc::clone(into);
    thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            let text = String::from_utf8_lossy(&buffer[..length]);
            into.lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push_str(&text);
        }
    })
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        log(self.child.id(), &self.output());
    }
}

impl Namespace {
    /// Names the PV of a PVC.
    #[track_caller]
    pub(crate) fn volume_of(&self, claim: &str) -> String {
        self.field(&format!("pvc/{claim}"), "{.spec.volumeName}")
    }

    /// Reads `spec.replicas`.
    #[track_caller]
    pub(crate) fn replicas(&self, set: &str) -> u32 {
        self.field(&format!("statefulset/{set}"), "{.spec.replicas}")
            .parse()
            .expect("a number")
    }

    /// Lists the PVCs, sorted.
    #[track_caller]
    pub(crate) fn claims(&self) -> Vec<String> {
        let names = self.field("pvc", "{.items[*].metadata.name}");
        names.split_whitespace().map(str::to_owned).collect()
    }

    /// Reads fields of the PVCs, except those that only keep a fenced or retained volume bound.
    #[track_caller]
    pub(crate) fn field_of_used_claims(&self, template: &str) -> String {
        self.field("pvc?labelSelector=!kubectl-stateful.io/keeps", template)
    }

    /// Waits until a change is refused with these messages. Without `--yes`, it cannot start
    /// before; the scenes prove that `--yes` overrides no refusal.
    #[track_caller]
    pub(crate) fn refuses(&self, arguments: &[&str], expected: &[&str]) {
        let refusal = eventually(&expected.join(", "), || {
            let result = self.stateful(arguments);
            let text = result.stderr.replace('\n', " ");
            if result.code == 4 && expected.iter().all(|word| text.contains(word)) {
                Ok(result.stderr)
            } else {
                Err(format!("{} {}", result.code, result.combined()))
            }
        });
        print_screen(&refusal);
    }

    /// Runs a change that must succeed. On a busy machine a member may be not ready for a moment,
    /// so the change is refused: it is then repeated.
    #[track_caller]
    pub(crate) fn changes(&self, arguments: &[&str]) -> CommandResult {
        let result = eventually("a change", || match self.stateful(arguments) {
            refused if refused.code == 4 => {
                println!(
                    "{arguments:?} is repeated after: {}",
                    truncate(&refused.stderr)
                );
                Err(refused.stderr)
            }
            result => Ok(result),
        });
        print_screen(&result.combined());
        assert_eq!(
            result.code,
            0,
            "{arguments:?}: {}",
            truncate(&result.combined())
        );
        result
    }

    /// Reads the plans of all journals, the oldest first.
    #[track_caller]
    pub(crate) fn journaled_plans(&self) -> Vec<Value> {
        let query = "{range .items[*]}{.data.plan}{\"\\n\"}{end}";
        let maps = [
            "get",
            "configmaps",
            "-l",
            "app.kubernetes.io/managed-by=kubectl-stateful",
        ];
        let plans = self
            .kubectl(&[&maps[..], &["-o", &format!("jsonpath={query}")]].concat())
            .ok();
        plans
            .lines()
            .map(|line| serde_json::from_str(line).expect("a plan"))
            .collect()
    }

    /// Reads the messages of the Events of a StatefulSet with this reason.
    #[track_caller]
    pub(crate) fn events(&self, set: &str, reason: &str) -> String {
        let which =
            format!("involvedObject.kind=StatefulSet,involvedObject.name={set},reason={reason}");
        let path = "jsonpath={range .items[*]}{.message}{\"\\n\"}{end}";
        self.kubectl(&["get", "events", "--field-selector", &which, "-o", path])
            .ok()
    }
}

/// What confirms the first question on a screen: `y`, or the word that it asks for.
fn confirmation(screen: &str) -> Option<&str> {
    match screen.split_once(" to confirm this") {
        Some((before, _)) => before.rsplit(' ').next(),
        None => screen.contains("[y/N]").then_some("y"),
    }
}
