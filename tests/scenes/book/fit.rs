//! Screens and help on a terminal of 80x24.

use kubectl_stateful::plan::Plan;
use kubectl_stateful::view::plan::Detail;
use kubectl_stateful::view::{self, Screen};

use super::{ROOT, scenes, visible};
use crate::routes::without_write_service;
use crate::scene::Scene;

/// The prompt of the shell takes the last one.
const ROWS: usize = 23;

fn rows(screen: &str) -> usize {
    screen
        .lines()
        .map(|line| line.chars().count().div_ceil(80).max(1))
        .sum()
}

fn screen(scene: &Scene, arguments: &str) -> String {
    visible(&scene.terminal(&format!("kubectl-stateful {arguments}")))
}

#[test]
#[ignore = "needs kubectl"]
fn the_status_of_three_members_fits_with_all_their_troubles() {
    let (scene, mut screens) = (scenes::named("examples"), Vec::new());
    for file in std::fs::read_dir(format!("{ROOT}/tests/cases"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        let list = scene
            .shell(&format!(
                "kubectl-stateful status -A -o json --from {}",
                file.display()
            ))
            .stdout;
        let list: serde_json::Value = serde_json::from_str(&list).unwrap();
        if let [report] = &list["items"].as_array().unwrap()[..]
            && report["rows"].as_array().unwrap().len() <= 3
        {
            screens.push(screen(
                &scene,
                &format!(
                    "status {} --from {}",
                    report["head"]["name"],
                    file.display()
                ),
            ));
        }
    }
    assert!(screens.len() > 100, "{}", screens.len());
    screens.retain(|screen| rows(screen) > ROWS);
    assert!(screens.is_empty(), "{}", screens.join("\n"));
}

/// The scenes and the commands that have a single plan.
const PLANS: [(&str, &str); 8] = [
    ("postgres", "promote db-1"),
    ("postgres", "migrate db-2"),
    (
        "postgres",
        "migrate db-2 --helper-image docker.io/library/busybox:1",
    ),
    ("postgres", "rebuild db-2"),
    ("postgres", "scale-down db --by 1"),
    ("postgres", "debug db-2"),
    ("two-statefulsets-of-a-chart", "promote db-read-0"),
    ("dead-node", "failover db"),
];

/// The commands that have several plans.
const SEQUENCES: [&str; 4] = [
    "restart db",
    "migrate db --storage-class fast --size 50Gi",
    "drain node-1",
    "drain node-1 --for-good",
];

const NAME: &str = "orders-of-europe-production-postgresql17";

#[test]
#[ignore = "needs kubectl"]
fn a_plan_fits_and_ends_with_data_clients_and_undo() {
    let sequences = SEQUENCES.map(|command| ("postgres", command));
    for (scene, command) in PLANS.into_iter().chain(sequences) {
        let screen = screen(
            &scenes::named(scene),
            &format!("{command} -n shop --dry-run"),
        );
        let (plan, end) = screen.rsplit_once("\n\n").expect(&screen);
        assert!(
            plan.contains("plan for") || command.starts_with("drain"),
            "{screen}"
        );
        assert!(
            end.starts_with("  data ") && end.contains("\n  clients ") && end.contains("\n  undo "),
            "{screen}"
        );
        // The question takes the row of "dry run", and one more; a name is typed on a third.
        assert!(
            rows(&screen) + usize::from(end.contains("  confirm ")) <= ROWS,
            "{screen}"
        );
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_plan_fits_with_a_name_of_40_characters() {
    let terminal = Screen {
        width: Some(80),
        height: Some(ROWS + 1),
        ..Screen::PLAIN
    };
    for (scene, command) in PLANS {
        let line = format!("kubectl-stateful {command} -n shop --dry-run -o json");
        let mut json = scenes::named(scene).shell(&line).stdout;
        for before in ["\"", " ", "/", "-"] {
            json = json.replace(&format!("{before}db"), &format!("{before}{NAME}"));
        }
        let plan: Plan = serde_json::from_str(&json).expect(command);
        let screen = view::plan::plan(&plan, Detail::Effect, &terminal);
        let candidates = plan.new_primary().map_or(0, |_| 4);
        let question = 1 + plan.confirmations.len().min(1);
        assert!(screen.contains(NAME), "{screen}");
        assert!(rows(&screen) + candidates + question <= ROWS, "{screen}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_sequence_fits_with_a_name_of_40_characters() {
    let exchanged = without_write_service(scenes::renamed(NAME));
    let mut screens = Vec::new();
    for scene in [scenes::renamed(NAME), exchanged] {
        for command in SEQUENCES {
            let command = command.replace(" db", &format!(" {NAME}"));
            let screen = screen(&scene, &format!("{command} -n shop --dry-run"));
            assert!(screen.contains("\n  undo "), "{screen}");
            screens.push(screen);
        }
    }
    screens.retain(|screen| rows(screen) > ROWS);
    assert!(screens.is_empty(), "{}", screens.join("\n"));
}

#[test]
#[ignore = "needs kubectl"]
fn a_run_ends_with_the_new_state() {
    let screen = screen(
        &Scene::new("db", "busybox:1.37", 1),
        "scale-up db --by 1 -n shop --yes --allow unknown-role",
    );
    let (_, end) = screen.rsplit_once("\n\n").unwrap();
    assert!(
        end.starts_with("statefulset/db in shop: ")
            && end.contains("2/2 ready")
            && end.contains("\ndb-1 "),
        "{screen}"
    );
}

#[test]
#[ignore = "needs kubectl"]
fn only_a_log_or_a_wide_screen_keeps_a_line_for_each_step() {
    let line = "scale-up db --by 1 -n shop --yes --allow unknown-role";
    let scene = || Scene::new("db", "busybox:1.37", 1);
    let piped = scene().shell(&format!("kubectl-stateful {line}")).stderr;
    assert!(piped.contains(": done in"), "{piped}");
    assert!(screen(&scene(), &format!("{line} -o wide")).contains(": done in"));
    assert!(!screen(&scene(), line).contains(": done in"));
}

#[test]
#[ignore = "needs kubectl"]
fn every_command_is_in_the_overview_and_has_a_short_help() {
    let scene = scenes::named("examples");
    let overview = screen(&scene, "--help");
    assert!(rows(&overview) <= 50, "{overview}");
    for name in kubectl_stateful::cli::parser()
        .get_subcommands()
        .map(clap::Command::get_name)
    {
        assert!(overview.contains(&format!("\n  {name}  ")), "{name}");
        for (flag, limit) in [("-h", 50), ("--help", 100)] {
            let help = screen(&scene, &format!("{name} {flag}"));
            let too_wide = help.lines().find(|line| line.chars().count() > 80);
            assert_eq!(too_wide, None, "{name} {flag}");
            assert!(
                rows(&help) <= limit && help.contains("Usage: "),
                "{}\n{help}",
                rows(&help)
            );
        }
    }
}
