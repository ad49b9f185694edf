//! Commands on customers and their statements.

use crate::Path;
use crate::value::{Month, Zone};

/// Makes a customer of a scope, or of each of its present and future children.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EnableInvoices {
    pub scope: Path,
    pub zone: Option<Zone>,
    pub each_child: bool,
}

/// One bounded step of closing the months of the customers at and below a scope. Its answer is a
/// [`Granted::Version`](crate::Granted::Version): the cursor of the next step plus one, or 0 after the last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloseInvoices {
    /// Every tree when absent.
    pub scope: Option<Path>,
    /// The last month to close; every ended one when absent.
    pub through: Option<Month>,
    /// The number of the first scope to visit.
    pub cursor: u32,
}
