use std::sync::Arc;

use quorate_base::values::kubernetes::quantity;
use quorate_client::v1;

use super::catalog::Catalog;
use super::plan::{Desired, Step, next_step};
use crate::common::settings::ConfigFile;
use crate::model::gpu_types::GpuTypes;
use crate::model::kind::Kind;
use crate::model::usage::Amounts;

/// From `NAME=QUANTITY …`.
fn amounts(text: &str) -> Amounts {
    let pairs = text.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, amount)| (name.to_owned(), quantity(amount).unwrap())).collect()
}

/// Holds are scope, held and used, and are numbered from 1. The object is in `acme`.
fn step(desired: &str, holds: &[(&str, u32, u32)]) -> Option<Step> {
    let holds = holds.iter().zip(1..).map(|(&(scope, held, used), hold_id)| {
        let state = if held > 0 { v1::HoldState::Held } else { v1::HoldState::Committed };
        let line = v1::HoldLine {
            scope: scope.to_owned(),
            resource: "vcpus".to_owned(),
            held: held.to_string(),
            used: used.to_string(),
        };
        v1::Hold { hold_id, state: state.into(), lines: vec![line], ..Default::default() }
    });
    next_step(
        &Desired { scope: "acme".to_owned(), amounts: amounts(desired), defer_cost: false },
        &holds.collect::<Vec<_>>(),
    )
    .unwrap()
}

#[test]
fn only_the_growth_that_was_stored_is_committed() {
    let holds = [("acme", 0, 1), ("acme", 5, 0), ("acme", 2, 0)];
    assert_eq!(step("vcpus=1", &holds), None);
    assert_eq!(step("vcpus=3", &holds), Some(Step::Commit(3)));
    assert_eq!(step("vcpus=3", &holds[..1]), Some(Step::Force(amounts("vcpus=2"))));
    assert_eq!(step("", &holds[1..]), None);
}

#[test]
fn a_surplus_is_given_back_from_the_newest_hold() {
    let holds = [("acme", 0, 2), ("acme", 0, 2)];
    let line =
        v1::HoldAmount { scope: "acme".to_owned(), resource: "vcpus".to_owned(), amount: "1".to_owned() };
    assert_eq!(step("vcpus=3", &holds), Some(Step::Shrink(2, vec![line])));
    assert_eq!(step("vcpus=2", &holds), Some(Step::Release(2)));
}

#[test]
fn a_remapped_object_is_counted_in_its_new_scope_before_it_leaves_the_old() {
    assert_eq!(step("vcpus=2", &[("old", 0, 2)]), Some(Step::Force(amounts("vcpus=2"))));
    assert_eq!(step("vcpus=2", &[("old", 0, 2), ("acme", 0, 2)]), Some(Step::Release(1)));
}

fn catalog(config: &str, resources: &[(&str, &str, u32)]) -> Catalog {
    let overrides = ConfigFile::parse(config).unwrap().resources;
    let catalog = Catalog::new(overrides, Kind::ALWAYS.into(), GpuTypes::default(), Arc::default());
    let resources = resources.iter().map(|&(name, unit, decimals)| v1::Resource {
        name: name.to_owned(),
        unit: unit.to_owned(),
        decimals,
        kind: v1::ResourceKind::Capacity.into(),
    });
    catalog.set_resources(resources.collect());
    catalog
}

#[test]
fn amounts_are_converted_and_rounded_up() {
    let catalog = catalog("", &[("memory_gb", "GB", 3), ("bandwidth_mbps", "Mbit/s", 3)]);
    let usage = amounts(
        "pods=1 requests.memory=3Gi kubernetes.io/ingress-bandwidth=1G kubernetes.io/egress-bandwidth=500k",
    );
    assert_eq!(catalog.convert(&usage), Ok(amounts("memory_gb=3.222 bandwidth_mbps=1000.5")));
}

#[test]
fn the_configuration_comes_before_the_kubernetes_name_and_that_before_the_built_in_one() {
    let resources = [("concurrent_gpus", "GPU", 0), ("nvidia.com/gpu", "GPU", 0)];
    let with =
        |config: &str| catalog(config, &resources).convert(&amounts("requests.nvidia.com/gpu=2")).unwrap();
    assert_eq!(with(""), amounts("nvidia.com/gpu=2"));
    assert_eq!(with("resources.'requests.nvidia.com/gpu' = 'concurrent_gpus'"), amounts("concurrent_gpus=2"));
    assert_eq!(with("resources.'requests.nvidia.com/gpu' = ''"), amounts(""));
}

#[test]
fn the_whole_gpus_of_all_vendors_count_together_and_a_partition_does_not() {
    let usage =
        amounts("requests.amd.com/gpu=2 requests.gpu.intel.com/xe=1 requests.nvidia.com/mig-1g.10gb=7");
    assert_eq!(
        catalog("", &[("concurrent_gpus", "GPU", 0)]).convert(&usage),
        Ok(amounts("concurrent_gpus=3"))
    );
}

#[test]
fn a_mapping_that_cannot_work_is_refused() {
    let problem = |config: &str| catalog(config, &[("vcpus", "vCPU", 3)]).check_overrides().unwrap_err();
    assert!(problem("resources.pods = 'instance'").contains("no capacity"));
    assert!(problem("resources.'requests.memory' = 'vcpus'").contains("whose unit is vCPU"));
    assert!(ConfigFile::parse("resources.cpu = 'vcpus'").is_err());
}

#[test]
fn a_scoped_name_can_be_mapped() {
    let catalog = catalog("resources.'requests.cpu@PriorityClass/high' = 'urgent'", &[("urgent", "vCPU", 3)]);
    assert_eq!(catalog.check_overrides(), Ok(()));
    assert_eq!(catalog.convert(&amounts("requests.cpu=2 @PriorityClass/high=1")), Ok(amounts("urgent=2")));
    assert_eq!(catalog.convert(&amounts("requests.cpu=2 @PriorityClass/higher=1")), Ok(amounts("")));
}
