//! Follows the pages of a list to its end, or to as many items as were asked for.

use std::future::Future;

use clap::Args;
use quorate_client::{ClientError, v1};

/// The most that the server gives at once.
const LARGEST_PAGE: u32 = 1_000;

/// How much of a list is wanted.
#[derive(Debug, Clone, Copy, Args)]
pub struct Extent {
    /// Show at most this many [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
}

/// The response of a list.
pub(crate) trait Paged {
    fn count(&self) -> usize;
    /// "" on the last page.
    fn next_token(&self) -> &str;
    /// Keeps the lower revision, which all pages show at least, and this page's other fields.
    fn append(&mut self, next: Self);
}

macro_rules! paged {
    ($($response:ident: $items:ident $(+ $more:ident)?),*) => {$(
        impl Paged for v1::$response {
            fn count(&self) -> usize {
                self.$items.len()
            }

            fn next_token(&self) -> &str {
                &self.next_page_token
            }

            fn append(&mut self, next: Self) {
                self.$items.extend(next.$items);
                $(self.$more.extend(next.$more);)?
                self.next_page_token = next.next_page_token;
                self.revision = self.revision.min(next.revision);
            }
        }
    )*};
}

paged! {
    GetDriftResponse: drifts, GetHistoryResponse: events, GetUsageResponse: usages + sums,
    ListAlertsResponse: alerts, ListApiKeysResponse: keys, ListBalancesResponse: balances,
    ListBookingsResponse: bookings, ListChargesResponse: charges, ListCreditsResponse: credits,
    ListGrantsResponse: grants, ListHoldersResponse: holders, ListHoldsResponse: holds,
    ListIncidentsResponse: incidents, ListIncreasesResponse: increases, ListPricesResponse: prices,
    ListQueueResponse: waiters, ListQuotasResponse: quotas, ListResourcesResponse: resources,
    ListRulesResponse: rules, ListScopesResponse: scopes, ListTemplatesResponse: templates,
    ListUndeliveredResponse: notifications
}

impl Extent {
    pub(crate) const ALL: Self = Self { limit: None };

    /// At most so many.
    pub(crate) fn up_to(limit: u64) -> Self {
        Self { limit: Some(limit) }
    }

    /// Asks `page` (size, token) for one page after the other, and joins them.
    pub(crate) async fn collect<P: Paged, F>(self, page: impl Fn(u32, String) -> F) -> Result<P, ClientError>
    where
        F: Future<Output = Result<P, ClientError>>,
    {
        let mut all = page(self.size(0), String::new()).await?;
        while !all.next_token().is_empty() && self.size(all.count()) > 0 {
            let next = page(self.size(all.count()), all.next_token().to_owned()).await?;
            all.append(next);
        }
        Ok(all)
    }

    /// The limit, when it left something of the listing out.
    pub(crate) fn cut(self, listing: &impl Paged) -> Option<u64> {
        self.limit.filter(|_| !listing.next_token().is_empty())
    }

    fn size(self, have: usize) -> u32 {
        let missing = self.limit.map_or(u64::MAX, |limit| limit.saturating_sub(have as u64));
        u32::try_from(missing).unwrap_or(LARGEST_PAGE).min(LARGEST_PAGE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server with the numbers 0..2,500, whose token is the number to go on with.
    async fn numbers(size: u32, token: String) -> Result<v1::GetHistoryResponse, ClientError> {
        let from: u64 = token.parse().unwrap_or(0);
        let to = (from + u64::from(size)).min(2_500);
        let next_page_token = if to == 2_500 { String::new() } else { to.to_string() };
        let events = (from..to).map(|revision| v1::Event { revision, ..Default::default() }).collect();
        Ok(v1::GetHistoryResponse { events, next_page_token, revision: 10 + from, compacted_at: 0 })
    }

    #[tokio::test]
    async fn all_pages_are_followed_and_the_lowest_revision_holds_for_all() {
        let extent = Extent { limit: None };
        let listing = extent.collect(numbers).await.expect("no failure");
        assert!(listing.events.iter().map(|event| event.revision).eq(0..2_500));
        assert_eq!(listing.revision, 10);
        assert_eq!(extent.cut(&listing), None);
    }

    #[tokio::test]
    async fn a_limit_asks_for_no_more_than_it_and_says_that_it_cut() {
        let extent = Extent { limit: Some(1_200) };
        let listing = extent.collect(numbers).await.expect("no failure");
        assert_eq!(listing.count(), 1_200);
        assert_eq!(extent.cut(&listing), Some(1_200));
    }
}
