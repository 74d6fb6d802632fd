//! Properties that hold for announcements in any order.

use proptest::prelude::*;

use super::*;

/// An announcement of one of three members.
fn any_announcement() -> impl Strategy<Value = Announcement> {
    (2..5_u16, 100..103_u64, 1..4_u64).prop_map(|(number, generation, version)| Announcement {
        generation,
        version,
        build: format!("{generation}.{version}"),
        ..announcement_of(&format!("s{number}"), number)
    })
}

proptest! {
    #[test]
    fn announcement_order_does_not_matter(
        announcements in proptest::collection::vec(any_announcement(), 0..20),
        seed in any::<proptest::sample::Index>(),
    ) {
        let mut shuffled = announcements.clone();
        if !shuffled.is_empty() {
            let middle = seed.index(shuffled.len());
            shuffled.rotate_left(middle);
            shuffled.reverse();
        }
        let lists = [announcements, shuffled].map(|announcements| {
            let mut table = table();
            for announcement in announcements {
                table.apply(announcement, 0).unwrap();
            }
            table.list.members()
        });
        prop_assert_eq!(&lists[0], &lists[1]);
    }

    #[test]
    fn index_of_names_holds_exactly_the_members(
        announcements in proptest::collection::vec((any_announcement(), "[a-c]"), 0..30),
    ) {
        let mut table = table();
        for (announcement, name) in announcements {
            let renamed = Announcement { name: name.parse().unwrap(), ..announcement };
            drop(table.apply(renamed, 0));
        }
        for name in ["a", "b", "c"] {
            let id = |entry: &Entry| entry.info.node_id;
            let listed = table.list.iter().filter(|entry| entry.info.name.as_str() == name);
            let indexed: Vec<_> = table.list.same_name(&announcement_of(name, 99)).map(id).collect();
            prop_assert_eq!(&indexed, &listed.map(id).collect::<Vec<_>>());
            prop_assert!(indexed.len() <= 1, "two live members of one name");
        }
    }
}
