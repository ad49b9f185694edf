//! Keeps responses within the 4 MiB that gRPC clients receive by default. Lists are paginated and explanations are
//! abbreviated. Outcomes, events and documents are never cut: clients with a higher limit rely on getting them whole.

use prost::Message;
use quorate_proto::v1;
use quorate_proto::v1::batch_result::Result as Answer;

use super::abbreviate;

/// The default receive limit of gRPC clients.
const CLIENT_LIMIT_BYTES: usize = 4 << 20;

/// What the lists of a response may take together. The rest is for its revisions, counts and page token.
pub(in crate::service) const MAX_LIST_BYTES: usize = CLIENT_LIMIT_BYTES - (4 << 10);

/// The longest text of a brief result. With it 8,192 results take less than 512 bytes each.
const BRIEF_TEXT_BYTES: usize = 48;

/// What a message takes as an item of a list, with its tag and length.
pub(in crate::service) fn of(item: &impl Message) -> usize {
    prost::encoding::message::encoded_len(1, item)
}

/// What the items of a list take.
pub(in crate::service) fn of_all(items: &[impl Message]) -> usize {
    items.iter().map(of).sum()
}

/// How many of the first items fit into so many bytes.
pub(in crate::service) fn fitting(items: &[impl Message], bytes: usize) -> usize {
    let mut taken = 0;
    let fits = |item: &&_| {
        taken += of(*item);
        taken <= bytes
    };
    items.iter().take_while(fits).count()
}

/// Makes the results of a batch fit into a response. Earlier results keep their details in preference to later ones.
pub(in crate::service) fn fit_results(results: &mut [v1::BatchResult]) {
    let mut bytes = of_all(results);
    for result in results.iter_mut().rev() {
        if bytes <= MAX_LIST_BYTES {
            return;
        }
        bytes -= of(result);
        make_brief(result);
        bytes += of(result);
    }
}

/// Keeps the outcome: the code, the reason, the kind of rejection, and all that was granted.
fn make_brief(result: &mut v1::BatchResult) {
    abbreviate::text(&mut result.message, BRIEF_TEXT_BYTES);
    if let Some(notes) = result.result.as_mut().and_then(notes_of) {
        notes.clear();
    }
    let (warnings, omitted) = match &mut result.result {
        Some(Answer::Rejection(rejection)) => return abbreviate::rejection(rejection, 0, BRIEF_TEXT_BYTES),
        Some(Answer::Reserve(done)) => (&mut done.warnings, &mut done.warnings_omitted),
        Some(Answer::Commit(done)) => (&mut done.warnings, &mut done.warnings_omitted),
        Some(Answer::Resize(done)) => (&mut done.warnings, &mut done.warnings_omitted),
        Some(Answer::Consume(done)) => (&mut done.warnings, &mut done.warnings_omitted),
        Some(Answer::Price(done)) => return done.zero_limits.clear(),
        Some(Answer::Scope(done)) => {
            done.name_warnings.clear();
            (&mut done.warnings, &mut done.warnings_omitted)
        }
        _ => return,
    };
    *omitted = omitted.saturating_add(u32::try_from(warnings.len()).unwrap_or(u32::MAX));
    warnings.clear();
}

fn notes_of(answer: &mut Answer) -> Option<&mut Vec<String>> {
    Some(match answer {
        Answer::Change(done) => &mut done.notes,
        Answer::Reserve(done) => &mut done.notes,
        Answer::Commit(done) => &mut done.notes,
        Answer::Consume(done) => &mut done.notes,
        Answer::Credit(done) => &mut done.notes,
        Answer::Template(done) => &mut done.notes,
        Answer::Resize(done) => &mut done.notes,
        Answer::Quota(done) => &mut done.notes,
        Answer::Scope(done) => &mut done.notes,
        Answer::ApplyTemplate(done) => &mut done.notes,
        Answer::ApplyPlan(done) => &mut done.notes,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use quorate_ledger::command::MAX_BATCH;

    use super::*;

    #[test]
    fn a_full_batch_of_the_largest_rejections_fits() {
        for rejection in abbreviate::tests::largest() {
            let mut result = v1::BatchResult {
                tag: u64::MAX,
                code: 9,
                message: "𝄞".repeat(512),
                reason: "TEMPLATE_VERSION_MISMATCH".to_owned(),
                revision: u64::MAX,
                replayed: true,
                result: Some(Answer::Rejection(Box::new(rejection))),
            };
            make_brief(&mut result);
            assert!(of(&result) * MAX_BATCH <= MAX_LIST_BYTES, "{} bytes: {result:?}", of(&result));
        }
    }
}
