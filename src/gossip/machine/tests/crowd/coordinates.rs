//! Network coordinates in a cluster of three zones.

use super::*;

#[test]
fn coordinates_predict_round_trips_although_one_member_has_none() {
    let mut crowd = Crowd::of(13, 1);
    crowd.step(13, |machine, _| machine.detector.coordinates = None);
    crowd.distance = |a, b| Duration::from_millis(10) * u32::from((a % 3).abs_diff(b % 3));
    crowd.pass(Duration::from_mins(3));
    let own = |n: u16| {
        crowd.agents[&n]
            .machine
            .detector
            .coordinates
            .as_ref()
            .unwrap()
            .own()
    };
    let mut worst = Duration::ZERO;
    for (a, b) in (1..=12).flat_map(|a| (1..a).map(move |b| (a, b))) {
        let real = (crowd.distance)(a, b) * 2 + Duration::from_micros(LATENCY_MICROS);
        worst = worst.max(own(a).distance(&own(b)).unwrap().abs_diff(real));
    }
    println!("round trips of 2, 22 and 42 ms: largest error {worst:.1?}");
    assert!(worst < Duration::from_millis(3), "{worst:?}");
    for agent in crowd.running() {
        assert_eq!(agent.machine.counters().turned_malformed, 0);
    }
}
