//! Runs epidemic scenarios. They have no cluster, only a calculation that is repeated many times on all
//! cores.

use std::time::Duration;

use rumormill_epidemic::Course;
use rumormill_metrics::{Epidemic, EpidemicTheory, Problem, Rounds, StandardErrors, Variant, mean};
use rumormill_scenario::{EpidemicSettings, Scenario, Spread, Stop};
use web_time::Instant;

use crate::{Observer, pool, sim::cores};

/// The name of the variant and of its protocol in the result.
pub(crate) const NAME: &str = "epidemic";

/// Interval between two progress reports.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Runs the repetitions until all are done or the user interrupts.
pub(crate) fn measure(
    scenario: &Scenario,
    settings: &EpidemicSettings,
    observer: &mut dyn Observer,
) -> Variant {
    let (name, nodes) = (&scenario.name, scenario.cluster.nodes as u32);
    observer.say(&format!("{name}: {} repetitions among {nodes} nodes", settings.repetitions));
    observer.begin(NAME, 1, 1);
    let courses = courses(settings, nodes, scenario.run.seed, observer);
    let is_interrupted = (courses.len() as u64) < settings.repetitions;
    let verdict = is_interrupted.then(Problem::interrupted).into_iter().collect();
    Variant::of_epidemic(NAME.to_owned(), u64::from(nodes), verdict, report(settings, nodes, &courses))
}

/// Runs the repetitions on all cores, and returns them in order.
fn courses(settings: &EpidemicSettings, nodes: u32, seed: u64, observer: &mut dyn Observer) -> Vec<Course> {
    let (begun, mut look, interrupted) = (Instant::now(), Instant::now(), observer.interruption());
    let repeat = |number: usize, tell: &dyn Fn((usize, Course))| {
        if !interrupted() {
            let course = rumormill_epidemic::Epidemic::new(settings, nodes).repetition_unless(
                seed,
                number as u64,
                &*interrupted,
            );
            course.into_iter().for_each(|course| tell((number, course)));
        }
    };
    let mut courses = Vec::new();
    pool(cores(), settings.repetitions as usize, repeat, |course| {
        courses.extend(course);
        if look.elapsed() >= LOOK_EVERY {
            look = Instant::now();
            observer.repetitions(courses.len() as u64, settings.repetitions, begun.elapsed());
        }
    });
    courses.sort_unstable_by_key(|(number, _)| *number);
    courses.into_iter().map(|(_, course)| course).collect()
}

fn report(settings: &EpidemicSettings, nodes: u32, courses: &[Course]) -> Epidemic {
    let EpidemicSettings { spread, fanout, clock, stop, k, .. } = *settings;
    let stops = stop != Stop::Never;
    let (copies_per_node, copies_error) = mean_share(courses, nodes, |course| course.copies_until_last);
    let (traffic, traffic_error) = mean_share(courses, nodes, |course| course.copies);
    // Count the nodes instead of subtracting from 1, which would leave a rounding error.
    let (residue, residue_error) = mean_share(courses, nodes, |course| u64::from(nodes - course.knew));
    let complete: Vec<f64> = courses.iter().map(|course| f64::from(course.knew == nodes)).collect();
    let (complete, complete_error) = mean(&complete);
    let mut theory = theory(settings, nodes);
    theory.residue_of_traffic = (stops && spread == Spread::Push).then(|| (-traffic).exp());
    Epidemic {
        spread: spread.name().to_owned(),
        fanout: u64::from(fanout),
        clock: clock.name().to_owned(),
        stop: stop.name().to_owned(),
        k: stops.then_some(u64::from(k)),
        repetitions: courses.len() as u64,
        rounds_to_50: rounds(courses, |course| course.reached[0]),
        rounds_to_90: rounds(courses, |course| course.reached[1]),
        rounds_to_99: rounds(courses, |course| course.reached[2]),
        rounds_to_100: rounds(courses, |course| course.reached[3]),
        rounds_to_last: rounds(courses, |course| (course.knew > 1).then_some(course.last_arrival)),
        rounds_to_learn: rounds(courses, |course| (course.knew > 1).then_some(course.mean_arrival)),
        known_by_round: known_by_round(nodes, courses),
        copies_per_node,
        residue,
        traffic,
        complete: Some(complete),
        standard_errors: StandardErrors {
            copies_per_node: copies_error,
            residue: residue_error,
            traffic: traffic_error,
            complete: complete_error,
        },
        theory,
    }
}

/// The mean of a count by number of nodes, and its standard error.
fn mean_share(courses: &[Course], nodes: u32, count: impl Fn(&Course) -> u64) -> (f64, f64) {
    mean(&courses.iter().map(|course| count(course) as f64 / f64::from(nodes)).collect::<Vec<_>>())
}

fn rounds(courses: &[Course], time: fn(&Course) -> Option<f64>) -> Rounds {
    Rounds::over(courses.iter().filter_map(time).collect())
}

/// The mean share of informed nodes by round. A repetition that has ended keeps its last value.
fn known_by_round(nodes: u32, courses: &[Course]) -> Vec<f64> {
    let rounds = courses.iter().map(|course| course.by_round.len()).max().unwrap_or(0);
    let mut known = vec![0.0; rounds];
    for course in courses {
        for (round, known) in known.iter_mut().enumerate() {
            *known += f64::from(*course.by_round.get(round).unwrap_or(&course.knew));
        }
    }
    let all = f64::from(nodes) * courses.len() as f64;
    known.into_iter().map(|known| known / all).collect()
}

fn theory(settings: &EpidemicSettings, nodes: u32) -> EpidemicTheory {
    let theory = rumormill_epidemic::Epidemic::new(settings, nodes).theory();
    let [rounds_to_50, rounds_to_90, rounds_to_99, rounds_to_100] = theory.reached;
    EpidemicTheory {
        rounds_to_50,
        rounds_to_90,
        rounds_to_99,
        rounds_to_100,
        rounds_formula: theory.reached_formula.map(str::to_owned),
        residue: theory.residue,
        residue_formula: theory.residue_formula.map(str::to_owned),
        residue_of_traffic: None,
    }
}
