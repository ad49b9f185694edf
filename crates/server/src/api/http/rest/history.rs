//! The usage of a scope over time, as JSON or CSV.

use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use quorate_ledger::Malformed;
use quorate_proto::rest::v1 as rest;
use quorate_proto::v1;
use quorate_proto::v1::UsagePeriod;

use crate::api::http::call::{Answer, Call};
use crate::api::http::json::write;
use crate::service::Failure;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The finer periods, each with its length.
const PERIODS: [(UsagePeriod, u64); 2] = [(UsagePeriod::Minute, 60_000), (UsagePeriod::Hour, HOUR_MS)];

/// Of one resource; `GetUsageSeries` gives no more.
const MAX_POINTS: u64 = 1_500;

const MAX_RESOURCES: usize = 32;

fn finest(start: u64, end: u64, now: u64, kept_ms: [u64; 2]) -> UsagePeriod {
    let fits = |((_, length), kept): &((_, u64), u64)| {
        end - start <= MAX_POINTS * length && now.saturating_sub(start) <= *kept
    };
    PERIODS.into_iter().zip(kept_ms).find(fits).map_or(UsagePeriod::Day, |((period, _), _)| period)
}

pub(super) async fn read(call: Call) -> Answer {
    let request: rest::UsageHistoryRequest = call.request();
    let now = call.service().now_ms() + 1;
    let asked_end = if request.end_ms == 0 { now.max(request.start_ms) } else { request.end_ms };
    let start =
        if request.start_ms == 0 { asked_end.saturating_sub(DAY_MS).max(1) } else { request.start_ms };
    if asked_end < start {
        return Err(Malformed::new("end", "is before start").into());
    }
    // The future has no points, and must not make the periods coarser.
    let end = asked_end.min(now).max(start);
    let period = match request.period() {
        UsagePeriod::Unspecified => finest(start, end, now, call.service().usage_kept_ms()),
        period => period,
    };
    let mut history =
        rest::UsageHistory { scope: request.scope.clone(), period: period.into(), ..Default::default() };
    for resource in resources(&call, &request).await? {
        let series = v1::GetUsageSeriesRequest {
            scope: request.scope.clone(),
            resource: resource.clone(),
            period: period.into(),
            from_ms: start,
            to_ms: end,
            read: request.read,
        };
        let series = call.service().query(&call.caller, series).await;
        let series =
            series.map_err(|failure| failure.renamed(|field| (field == "from_ms").then_some("start")))?;
        history.revision = series.revision;
        history.points.extend(series.buckets.into_iter().map(
            |v1::UsageBucket { start_ms, last, peak, average }| rest::UsagePoint {
                resource: resource.clone(),
                start_ms,
                last,
                peak,
                average,
            },
        ));
    }
    let accepts_csv =
        call.head.headers.get(header::ACCEPT).is_some_and(|types| types.as_bytes().starts_with(b"text/csv"));
    let is_csv = request.format() == rest::Format::Csv
        || (request.format() == rest::Format::Unspecified && accepts_csv);
    Ok(if is_csv { csv(&history) } else { write::response(&history) })
}

async fn resources(call: &Call, request: &rest::UsageHistoryRequest) -> Result<Vec<String>, Failure> {
    if !request.resource.is_empty() {
        return Ok(vec![request.resource.clone()]);
    }
    let usage = v1::GetUsageRequest {
        scope: request.scope.clone(),
        depth: Some(0),
        read: request.read,
        ..Default::default()
    };
    let sums = call.service().query(&call.caller, usage).await?.sums;
    if sums.len() > MAX_RESOURCES {
        let problem =
            format!("is missing, and the scope counts more than {MAX_RESOURCES} resources; name one");
        return Err(Malformed::new("resource", problem).into());
    }
    Ok(sums.into_iter().map(|sum| sum.resource).collect())
}

fn csv(history: &rest::UsageHistory) -> Response {
    let mut writer = csv::WriterBuilder::new().terminator(csv::Terminator::CRLF).from_writer(Vec::new());
    let mut row = |cells: [&str; 6]| {
        writer.write_record(cells.map(quorate_describe::escape::csv_cell)).expect("it writes to memory");
    };
    row(["start", "scope", "resource", "last", "peak", "average"]);
    for point in &history.points {
        row([
            &write::time(point.start_ms),
            &history.scope,
            &point.resource,
            &point.last,
            &point.peak,
            &point.average,
        ]);
    }
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"usage.csv\""),
    ];
    (headers, writer.into_inner().expect("it writes to memory")).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_period_is_the_finest_that_is_kept_and_fits() {
        let now = 1_000 * DAY_MS;
        let of = |days_ago: u64, days: u64| {
            finest(now - days_ago * DAY_MS, now - (days_ago - days) * DAY_MS, now, [2 * DAY_MS, 90 * DAY_MS])
        };
        use UsagePeriod::*;
        assert_eq!([of(1, 1), of(2, 2), of(3, 1), of(70, 70), of(91, 1)], [Minute, Hour, Hour, Day, Day]);
    }
}
