use super::cache::{Cache, View};
use crate::model::kind::Kind;
use crate::model::object::Object;

#[test]
fn a_list_replaces_only_its_own_kind() {
    let cache = Cache::default();
    cache.update(&Kind::Pod, &Object::default(), false);
    cache.update(&Kind::Claim, &Object::default(), false);
    cache.replace(&Kind::Pod, View::default());
    let kinds: Vec<_> = cache.snapshot().objects.keys().map(|object| object.kind.clone()).collect();
    assert_eq!(kinds, [Kind::Claim]);
    assert_eq!(cache.listed_at(&Kind::Claim), None);
}
