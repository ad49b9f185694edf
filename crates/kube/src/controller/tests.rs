use std::sync::Arc;

use super::inventory::{Item, shards};
use crate::model::kind::Kind;
use crate::model::object::{Object, Reference};

#[test]
fn only_a_large_inventory_is_sharded() {
    let object = Arc::new(Reference::new(&Kind::Pod, &Object::default()));
    let items: Vec<_> = (0..200_000).map(|_| Item { object: Arc::clone(&object), desired: None }).collect();
    assert_eq!(shards(&items[..0]), [""]);
    assert_eq!(shards(&items[..50_000]).concat(), "0123456789abcdef");
    assert_eq!(shards(&items).len(), 256);
}
