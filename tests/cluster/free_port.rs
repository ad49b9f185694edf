//! Ports for nodes of tests.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU32, Ordering};

/// A port that nobody uses, kept from others as long as the listener lives. No test of this process gets it
/// again. It is below the range from which the system takes the ports of outgoing connections: one of those
/// would take the port of a node that is down, or even connect to itself.
pub fn free_port() -> TcpListener {
    const FIRST: u32 = 10_000;
    const COUNT: u32 = 20_000;
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let start = std::process::id().wrapping_mul(97);
    let numbers = (0..COUNT).map(|_| start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)));
    let mut ports = numbers.filter_map(|number| u16::try_from(FIRST + number % COUNT).ok());
    ports.find_map(|port| TcpListener::bind(("127.0.0.1", port)).ok()).expect("a free port")
}
