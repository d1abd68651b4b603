//! A network that is cut between the stores.

use testkit::wait_until;

use crate::running::Programs;

pub(crate) fn a_leader_that_is_cut_off_is_replaced() {
    for flags in ["", " --without-scheduler"] {
        let programs = Programs::new();
        let running = programs.start(flags);
        running.client("set greeting hello");
        assert!(programs.refused("partition 4").contains("there is no store 4"));

        let members = programs.column("member");
        let leads = |leaders: &[serde_json::Value]| leaders.iter().position(|it| *it == 1);
        let leader = leads(&programs.column("leaders")).unwrap();
        let cut = programs.ok(&format!("partition {}", members[leader].as_str().unwrap()));
        assert!(cut.starts_with("the network is cut: "), "{cut}");
        // The others elect a new leader and continue. The old leader steps down.
        wait_until("another store leads", || {
            leads(&programs.column("leaders")).is_some_and(|it| it != leader)
        });
        let addresses = programs.column("native_address");
        let [old, new] = [leader, leads(&programs.column("leaders")).unwrap()]
            .map(|place| addresses[place].as_str().unwrap());
        running.client_at(new, "set greeting moin");

        assert_eq!(programs.ok("heal"), "all stores reach each other");
        assert_eq!(running.client_at(old, "get greeting"), "moin");
    }
}
