//! A projection that panics fails alone.

use quorate_base::panics::planting::plant;

use super::*;

/// The name of the method that panics; "" for none.
type Trigger = Arc<Mutex<&'static str>>;

/// The projection `holders`, which panics after a method has done its work.
struct Faulty(holders::Holders, Trigger);

impl Faulty {
    fn after<T>(&self, method: &str, result: T) -> T {
        let trigger = *self.1.lock().unwrap();
        assert_ne!(trigger, method, "planted");
        result
    }
}

impl Projection for Faulty {
    fn about(&self) -> About {
        self.0.about()
    }

    fn load(&mut self, views: &Views<'_>) -> Result<(), ProjectionError> {
        let result = self.0.load(views);
        self.after("load", result)
    }

    fn records(&self) -> usize {
        self.0.records()
    }

    fn fold(&mut self, views: &Views<'_>, event: &Folded<'_>) -> Result<(), ProjectionError> {
        let result = self.0.fold(views, event);
        self.after("fold", result)
    }

    fn write(&mut self, views: &Views<'_>, batch: &mut ViewBatch<'_>) -> Result<(), ProjectionError> {
        let result = self.0.write(views, batch);
        self.after("write", result)
    }
}

/// Lets more happen to a ledger whose projections are up to date, and has `holders` fail in a method.
fn fail_in(method: &'static str, source: &Arc<Source>, story: &mut Story) -> (Runner, Trigger) {
    let (written, trigger) = (source.head(), Arc::new(Mutex::new(method)));
    let mut projections = all();
    projections.retain(|projection| projection.about() != holders::ABOUT);
    projections.insert(1, Box::new(Faulty(holders::Holders::default(), Arc::clone(&trigger))));
    let mut runner = Runner::open(Arc::clone(source) as Arc<dyn Journal>, projections).unwrap();
    for _ in 0..2 {
        (0..20).for_each(|_| story.go_on(source));
        run(&mut runner);
        assert_eq!(runner.failed(), ["holders"], "{method}");
        for progress in runner.progress() {
            let expected = if progress.about == holders::ABOUT { written } else { source.head() };
            assert_eq!(progress.revision, expected, "{method}: {progress:?}");
        }
    }
    (runner, trigger)
}

#[test]
fn a_projection_that_panics_stops_alone_until_a_rebuild_a_restart_or_a_snapshot() {
    for method in ["load", "fold", "write"] {
        let source = Source::new();
        let mut story = Story::begin(&source, 3);
        run(&mut runner(&source));
        for remedy in ["rebuild", "restart", "snapshot"] {
            let (mut runner, trigger) = fail_in(method, &source, &mut story);
            *trigger.lock().unwrap() = "";
            match remedy {
                "rebuild" => runner.rebuild("holders"),
                "restart" => runner = self::runner(&source),
                _ => source.generation.store(2, Ordering::SeqCst),
            }
            run(&mut runner);
            assert!(runner.failed().is_empty(), "{method}, {remedy}");
            check(&source);
        }
    }
}

#[test]
fn a_failed_projection_resumes_when_the_events_for_a_rebuild_are_gone() {
    let (source, mut story, ..) = a_story_without_its_beginning();
    let (mut runner, trigger) = fail_in("fold", &source, &mut story);
    runner.rebuild("holders");
    run(&mut runner);
    assert_eq!(runner.failed(), ["holders"], "the bug is still there");
    *trigger.lock().unwrap() = "";
    runner.rebuild("holders");
    run(&mut runner);
    let progress = progress_of(&runner, "holders");
    assert_eq!((progress.revision, progress.is_catching_up), (source.head(), false));
    check_holders(&source);
}

#[test]
fn a_panic_in_shared_code_fails_all_projections_until_they_are_rebuilt() {
    let source = Source::new();
    let mut story = Story::begin(&source, 4);
    (0..40).for_each(|_| story.go_on(&source));
    let mut runner = self::runner(&source);
    plant("all projections");
    run(&mut runner);
    assert_eq!(runner.failed().len(), all().len());
    assert_eq!(runner.step(Revision::MAX, true).unwrap(), Next::Idle);
    runner.failed().into_iter().for_each(|name| runner.rebuild(name));
    run(&mut runner);
    check(&source);
}
