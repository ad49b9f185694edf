pub(crate) mod confirm;
pub(crate) mod informer;
pub(crate) mod inventory;
pub(crate) mod pending;
pub(crate) mod reconcile;
pub(crate) mod renewal;
pub(crate) mod sync;
#[cfg(test)]
mod tests;
pub(crate) mod work_queue;
