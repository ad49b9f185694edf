//! A replayed denial in words. Its figures are those of the first attempt, and no wait changes the answer.

use quorate_proto::v1;
use quorate_proto::v1::rejection::Reason;

use super::{is_denial, label, reasons};

/// The headline and the reasons; `None` for a rejection that is no denial.
pub fn replayed_denial(rejection: &v1::Rejection) -> Option<Vec<String>> {
    let mut rejection = is_denial(rejection).then(|| rejection.clone())?;
    clear_waits(&mut rejection);
    let headline = format!(
        "{}: replayed from the first attempt; to ask again, use a new key or request id",
        label(&rejection)
    );
    let reasons = reasons(&rejection).into_iter().map(|line| line.replace("; waiting can help", ""));
    Some(std::iter::once(headline).chain(reasons).collect())
}

fn clear_waits(rejection: &mut v1::Rejection) {
    match &mut rejection.reason {
        Some(Reason::Denied(denied)) => denied.blocking.iter_mut().for_each(|it| it.fits_at_ms = 0),
        Some(Reason::PartFailed(part)) => part.rejection.iter_mut().for_each(|it| clear_waits(it)),
        _ => {}
    }
}
