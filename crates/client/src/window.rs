//! How many calls with commands a client has under way at once: as many as the cluster answers in time.
//!
//! To refuse a call takes a node almost as long as to grant it, and who is refused comes again. So a client that is asked
//! for more than the cluster can do keeps the rest to itself, where it costs the nodes nothing. As with the congestion
//! window of TCP, there is more room while answers come, and less when calls are refused or get no answer.
//!
//! Knows nothing of what is asked, or of whom.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

/// As many calls as a node takes over one connection. More would wait for it, whatever is left of their time.
const WIDEST: usize = if cfg!(test) { 32 } else { 4_096 };

/// So many early answers make room for one more call. While the cluster is busy, one in so many is refused for that.
const EARLY_PER_PLACE: usize = 8;

/// So often a call goes to the end of the line.
const WAITS: usize = 2;

/// The places of a client and its clones.
#[derive(Debug)]
pub(super) struct Window {
    free: Semaphore,
    width: Mutex<Width>,
    /// No call takes longer, unless whoever made it has stopped looking at it.
    longest: Duration,
}

#[derive(Debug)]
struct Width {
    /// Free or taken; at least one.
    places: usize,
    /// Since one was added.
    answers: usize,
    /// So many more go with late answers: after trouble the window halves, unless answers come early before that.
    to_go: usize,
    last_answer: Option<Instant>,
    /// When a call was last answered, refused or lost.
    last_news: Option<Instant>,
}

/// Held while a call is under way. When it is dropped without a word, the window stays as it is.
#[derive(Debug)]
pub(super) struct Place<'a> {
    window: &'a Window,
    permit: SemaphorePermit<'a>,
}

impl Window {
    /// For calls that take so long at most.
    pub(super) fn new(longest: Duration) -> Self {
        let width = Width { places: WIDEST, answers: 0, to_go: 0, last_answer: None, last_news: None };
        Self { free: Semaphore::new(WIDEST), width: Mutex::new(width), longest }
    }

    /// Waits for a place, behind those who came before; `None` when there is none in time.
    ///
    /// Who has waited for half of his time goes to the end of the line, and gives up after half of what is left. If all
    /// waited to the last, each would have his turn when it is too late for an answer.
    pub(super) async fn enter(&self, deadline: Instant) -> Option<Place<'_>> {
        if let Ok(permit) = self.free.try_acquire() {
            return Some(Place { window: self, permit });
        }
        for _ in 0..WAITS {
            self.forget_old_trouble();
            let patience = deadline.saturating_duration_since(Instant::now()) / 2;
            // Boxed: most calls never wait, and each would carry the room for it.
            if let Ok(permit) = Box::pin(timeout(patience, self.free.acquire())).await {
                return Some(Place { window: self, permit: permit.expect("nobody closes it") });
            }
        }
        None
    }

    /// When nothing was heard for long, the trouble is past; and calls that nobody looks at must not keep the few places.
    fn forget_old_trouble(&self) {
        let mut width = self.width();
        if width.last_news.take_if(|news| news.elapsed() > self.longest).is_some() {
            self.free.add_permits(WIDEST - width.places);
            (width.places, width.to_go) = (WIDEST, 0);
        }
    }

    /// The width, for whoever has news.
    fn hear(&self) -> MutexGuard<'_, Width> {
        let mut width = self.width();
        width.last_news = Some(Instant::now());
        width
    }

    fn width(&self) -> MutexGuard<'_, Width> {
        self.width.lock().expect("nothing panics while it counts places")
    }
}

impl Place<'_> {
    /// The call was answered, early or late in its time. Late answers add a place when all places have had one: where
    /// all are late, that need not be because they are many.
    pub(super) fn answered(self, is_early: bool) {
        let mut width = self.window.hear();
        width.last_answer = width.last_news;
        if !is_early && width.to_go > 0 {
            width.to_go -= 1;
            return self.remove(&mut width);
        }
        (width.to_go, width.answers) = (0, width.answers + 1);
        let needed = if is_early { width.places.min(EARLY_PER_PLACE) } else { width.places };
        if width.answers >= needed && width.places < WIDEST {
            (width.places, width.answers) = (width.places + 1, 0);
            self.window.free.add_permits(1);
        }
    }

    /// The call took its time and has no answer: its place goes. Says whether others were answered since a time.
    pub(super) fn lost(self, since: Instant) -> bool {
        let mut width = self.window.hear();
        self.remove(&mut width);
        width.to_go = width.places / 2;
        width.last_answer > Some(since)
    }

    /// A node had too much to do for the call: there is room for the others that are under way, and for no more.
    pub(super) fn refused(self) {
        let mut width = self.window.hear();
        width.places -= self.window.free.forget_permits(WIDEST);
        self.remove(&mut width);
        width.to_go = width.places / 2;
    }

    /// Unless it is the last.
    fn remove(self, width: &mut Width) {
        if width.places > 1 {
            (width.places, width.answers) = (width.places - 1, 0);
            self.permit.forget();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::time::sleep;

    use super::*;

    const TIME: Duration = Duration::from_secs(8);

    /// All places that are free.
    fn take_all(window: &Window) -> Vec<Place<'_>> {
        std::iter::from_fn(|| window.enter(Instant::now() + TIME).now_or_never().flatten()).collect()
    }

    /// One with so many places, as a refusal leaves it.
    fn of(places: usize) -> Window {
        let window = Window::new(TIME);
        let mut taken = take_all(&window);
        taken.truncate(places + 1);
        taken.pop().expect("there are many").refused();
        drop(taken);
        window
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_refusal_there_is_room_for_what_was_taken_and_at_least_for_one() {
        assert_eq!(take_all(&of(5)).len(), 5);
        let window = of(3);
        take_all(&window).into_iter().for_each(Place::refused);
        assert_eq!(take_all(&window).len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_without_an_answer_takes_its_own_place_along_and_tells_whether_others_had_one() {
        let (window, begin) = (of(5), Instant::now());
        let lose = |since| take_all(&window).pop().expect("there is one at least").lost(since);
        assert!(!lose(begin));
        sleep(TIME).await;
        take_all(&window).pop().expect("there are some").answered(true);
        assert_eq!([lose(begin), lose(begin + TIME)], [true, false]);
        assert_eq!(take_all(&window).len(), 2);
        (0..2).for_each(|_| _ = lose(begin));
        assert_eq!(take_all(&window).len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn late_answers_halve_it_after_trouble_and_then_widen_it_more_slowly_than_early_ones() {
        let after = |rounds: &[bool]| {
            let window = of(16);
            for is_early in rounds {
                take_all(&window).into_iter().for_each(|place| place.answered(*is_early));
            }
            take_all(&window).len()
        };
        assert_eq!([after(&[false]), after(&[false; 3])], [9, 11]);
        assert_eq!([after(&[true]), after(&[true, false]), after(&[true; 20])], [18, 19, WIDEST]);
    }

    #[tokio::test(start_paused = true)]
    async fn when_nothing_was_heard_for_longer_than_a_call_takes_it_is_as_wide_as_at_first() {
        let window = of(2);
        let _nobody_looks = take_all(&window);
        sleep(TIME).await;
        assert_eq!(take_all(&window).len(), 0);
        sleep(TIME / 8).await;
        assert_eq!(take_all(&window).len(), WIDEST - 2);
    }

    #[tokio::test(start_paused = true)]
    async fn who_has_lost_half_of_his_time_lets_others_go_first_and_gives_up_before_its_end() {
        let (window, begin) = (of(1), Instant::now());
        let taken = take_all(&window);
        let come_after = async |time| {
            sleep(time).await;
            (window.enter(Instant::now() + TIME).await, begin.elapsed())
        };
        let leave = async {
            sleep(TIME * 5 / 8).await;
            drop(taken);
        };
        let (first, second, ()) = tokio::join!(come_after(Duration::ZERO), come_after(TIME / 4), leave);
        assert_eq!((first.0.is_some(), first.1), (false, TIME * 3 / 4));
        assert_eq!((second.0.is_some(), second.1), (true, TIME * 5 / 8));
    }
}
