//! The denials in the history of a quota.
//!
//! A rejection names its quotas by path, so these runs are keyed by path. The moves of scopes are kept beside them,
//! and a query follows a scope back through its former paths.

use quorate_codec::{Corrupt, local};
use quorate_ledger::Revision;
use quorate_proto::v1;
use quorate_store::Read;

use super::{WHAT, search};
use crate::projection::ProjectionError;
use crate::projection::views::Views;

/// After every stretch, and before the backlog.
const MOVES: [u8; 5] = [0xff, 0xff, 0xff, 0xff, 6];

pub(super) fn prefix(scope: &str, resource: &str) -> Vec<u8> {
    [&[5], scope.as_bytes(), &[0], resource.as_bytes(), &[0]].concat()
}

pub(super) fn move_key(revision: Revision) -> Vec<u8> {
    [MOVES.as_slice(), &revision.to_be_bytes()].concat()
}

/// As [`super::revisions`], of the requests that a quota denied, for lack of headroom or by a lock.
pub fn revisions(
    store: &dyn Read,
    quota: &v1::QuotaName,
    newest_first: bool,
    from: Option<Revision>,
    limit: usize,
) -> Result<Vec<Revision>, ProjectionError> {
    let views = Views::new(store, super::ABOUT);
    let mut periods = periods(&views, &quota.scope)?;
    if !newest_first {
        periods.reverse();
    }
    let mut found = Vec::new();
    for Period { path, after, before } in periods {
        if found.len() >= limit {
            break;
        }
        let from = if newest_first {
            from.map_or(before, |from| from.min(before))
        } else {
            from.unwrap_or(0).max(after)
        };
        let stretches = super::stretch(after)..=super::stretch(before.min(views.revision()?.unwrap_or(0)));
        let mut more = Vec::new();
        search(
            &views,
            &prefix(&path, &quota.resource),
            stretches,
            newest_first,
            Some(from),
            limit,
            &mut more,
        )?;
        found.extend(more.into_iter().filter(|revision| *revision > after && *revision < before));
    }
    found.truncate(limit);
    Ok(found)
}

/// A scope had a path between two revisions.
struct Period {
    path: String,
    after: Revision,
    before: Revision,
}

/// The latest first.
fn periods(views: &Views<'_>, path: &str) -> Result<Vec<Period>, ProjectionError> {
    let mut moves = Vec::new();
    views.try_scan(&move_key(0), &move_key(Revision::MAX), |key, value| {
        let revision = key.last_chunk().ok_or_else(|| Corrupt::new(WHAT, "its key has no revision"))?;
        moves.push((Revision::from_be_bytes(*revision), local::message::<v1::ScopeMoved>(WHAT, value)?));
        Ok(true)
    })?;
    let mut periods = Vec::new();
    let mut period = Period { path: path.to_owned(), after: 0, before: Revision::MAX };
    for (revision, moved) in moves.into_iter().rev() {
        let below =
            |top: &str| period.path.strip_prefix(top).filter(|rest| rest.is_empty() || rest.starts_with('/'));
        if let Some(rest) = below(&moved.to) {
            let earlier = Period { path: format!("{}{rest}", moved.from), after: 0, before: revision };
            periods.push(Period { after: revision, ..std::mem::replace(&mut period, earlier) });
        } else if below(&moved.from).is_some() {
            // Until then the path was another scope's.
            period.after = revision;
            break;
        }
    }
    periods.push(period);
    Ok(periods)
}
