//! Agents measure and publish network coordinates.

use crate::support::{World, eventually, quorate};

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn agents_publish_measured_coordinates_unless_they_are_disabled() {
    let world = World::new();
    let join = &world.list([1])[0];
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    let disabled = world.agent(2, &[join, "-hcl=disable_coordinates = true"]);
    let client = world.agent(3, &[join]);
    for name in ["n1", "n3"] {
        eventually("a coordinate is published", || async {
            let path = format!("/v1/coordinate/node/{name}");
            (client.try_get(&path).await?.0 == 200).then_some(())
        })
        .await;
    }
    let own = client.get_json("/v1/agent/self").await;
    assert_ne!(own["Coord"]["Vec"][0].as_f64().unwrap().to_bits(), 0);
    disabled.led().await;
    let near = server.get_json("/v1/catalog/nodes?near=_agent").await;
    assert_eq!(near[2]["Node"], "n2", "a node without a coordinate is last");

    for (args, code, text) in [
        (&["rtt", "n3"][..], 0, "Estimated n3 <-> n1 rtt: "),
        (&["rtt", "-wan", "n1.dc1"], 0, " ms (using WAN coordinates)"),
        (&["rtt", "n3", "n2"], 1, "a coordinate for node \"n2\""),
        (&["rtt"], 1, "One or two node names"),
    ] {
        let output = quorate(args, Some(format!("{}:8500", server.addr()))).await;
        assert_eq!(output.code, Some(code), "{output:?}");
        assert!((output.stdout + &output.stderr).contains(text), "{args:?}");
    }
    assert!(disabled.get_json("/v1/agent/self").await["Coord"].is_null());
    assert_eq!(disabled.get("/v1/coordinate/nodes").await.0, 401);
}
