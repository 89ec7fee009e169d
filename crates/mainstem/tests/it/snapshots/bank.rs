//! The bank test from Jamie Brandon's "Internal consistency in streaming systems". Transfers move 1 between ten accounts, so the sum of
//! all balances is always 0.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

use mainstem_client::when::now_ms;
use mainstem_client::{Cluster, NewRecord, Producer, ProducerOptions};
use mainstem_protocol::Str;
use mainstem_sql::Session;
use mainstem_stdx::SeededRng;

use super::{Answer, MAX_WAIT, NO_SNAPSHOT, OLD_SNAPSHOT, ask, block_on, indexed, options};
use crate::cluster::Nodes;
use crate::connect::until;
use crate::node::Node;
use crate::secured::succeeded;
use crate::sql::sql;
use crate::sql_jobs::await_jobs;

const VIEWS: &str = "CREATE SOURCE transfers (sender INT, receiver INT, amount BIGINT);
    CREATE MATERIALIZED VIEW credits AS SELECT receiver AS account, sum(amount) AS n FROM transfers GROUP BY receiver;
    CREATE MATERIALIZED VIEW debits AS SELECT sender AS account, sum(amount) AS n FROM transfers GROUP BY sender;
    CREATE MATERIALIZED VIEW balances AS SELECT c.account, c.n - d.n AS n FROM credits c JOIN debits d ON c.account = d.account;
    CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM balances;
    SELECT n FROM total";
const REPLACE: &str = "CREATE OR REPLACE FORCE MATERIALIZED VIEW credits AS
    SELECT receiver AS account, sum(amount) AS n, count(*) AS transfers FROM transfers GROUP BY receiver";
/// Without a column, the view gets a new topic.
const RENEW: &str = "CREATE OR REPLACE FORCE MATERIALIZED VIEW credits AS
    SELECT receiver AS account, sum(amount) AS n FROM transfers GROUP BY receiver";

/// The number of transfers from the input, and then values that must be 0.
const WITH_INPUT: &str = "SELECT t.n, t.n - c.n, t.third - d.n FROM
    (SELECT sum(amount) AS n, sum(amount) FILTER (WHERE sender = 3) AS third FROM transfers) t,
    (SELECT sum(n) AS n FROM credits) c, (SELECT n FROM debits WHERE account = 3) d";
/// The same from views alone.
const OF_VIEWS: &str = "SELECT c.n, c.n - d.n, c.third - d.third - b.n, total.n + 0 FROM total,
    (SELECT sum(n) AS n, sum(n) FILTER (WHERE account = 3) AS third FROM credits) c,
    (SELECT sum(n) AS n, sum(n) FILTER (WHERE account = 3) AS third FROM debits) d,
    (SELECT n FROM balances WHERE account = 3) b";

/// Results that each phase checks.
const ROUNDS: usize = 4;

/// Sends transfers until it is dropped.
struct Bank {
    /// The acknowledged transfers.
    sent: Arc<AtomicU64>,
    /// The size of the next burst.
    burst: Arc<AtomicU64>,
    session: Session,
}

async fn transfer(producer: &Producer, transfers: impl Iterator<Item = [u32; 4]>) -> u64 {
    let (topic, mut deliveries, mut sent) = (Str::from("transfers"), Vec::new(), 0);
    for [partition, sender, receiver, amount] in transfers {
        let value = format!(r#"{{"sender":{sender},"receiver":{receiver},"amount":{amount}}}"#);
        let mut record = NewRecord::new(&topic, None, Some(value.as_bytes()));
        (record.partition, record.timestamp) = (Some(partition.cast_signed()), now_ms());
        deliveries.extend(producer.send(record).await);
    }
    for delivery in deliveries {
        sent += u64::from(delivery.await.is_ok());
    }
    sent
}

impl Bank {
    async fn open(nodes: &[Node]) -> Self {
        let bootstrap = Vec::from_iter(nodes.iter().map(|it| &*it.address)).join(",");
        nodes[0].must("topic create transfers --partitions 3");
        let connect = async |bootstrap: &str| {
            let cluster = Cluster::connect(options(bootstrap)).await.unwrap();
            Producer::new(&cluster, ProducerOptions::default())
        };
        // Each partition opens all accounts, so that the join has them in every prefix.
        let openings = (0..30).map(|at| [at / 10, at % 10, at % 10, 0]);
        assert_eq!(transfer(&connect(&bootstrap).await, openings).await, 30);
        succeeded(sql(&nodes[0], &["--wait"], VIEWS));
        let bank = Self {
            sent: Arc::default(),
            burst: Arc::default(),
            session: indexed(&bootstrap),
        };
        let (sent, burst) = (Arc::downgrade(&bank.sent), bank.burst.clone());
        let flow = async move || {
            let (producer, mut rng) = (connect(&bootstrap).await, SeededRng::new(1));
            let mut rate = tokio::time::interval(Duration::from_millis(40));
            rate.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            while let Some(sent) = sent.upgrade() {
                let count = burst.swap(0, SeqCst).max(1);
                let transfers = (0..count).map(|_| [rng.below(3), rng.below(10), rng.below(10), 1]);
                sent.fetch_add(transfer(&producer, transfers).await, SeqCst);
                rate.tick().await;
            }
        };
        std::thread::spawn(|| block_on(flow));
        bank
    }

    /// Every other query runs in the command, without indexes. Each result without a warning must be right.
    async fn check(&mut self, node: &Node, round: usize) -> Result<u64, String> {
        let (sent, query) = (
            self.sent.load(SeqCst),
            [WITH_INPUT, OF_VIEWS][round / 2 % 2],
        );
        let answer = if round.is_multiple_of(2) {
            ask(&mut self.session, query).await?
        } else {
            let done = sql(node, &[], query);
            if done.code != Some(0) {
                return Err(done.err);
            }
            Answer {
                values: done.out,
                warnings: done.err,
                ..Answer::default()
            }
        };
        if answer.warnings.contains(NO_SNAPSHOT) {
            return Err(answer.warnings);
        }
        let mut values = answer.values.split_whitespace();
        let count = values.next().unwrap().parse().unwrap();
        assert!(values.all(|it| it == "0"), "{query}: {answer:?}");
        if answer.warnings.contains(OLD_SNAPSHOT) {
            return Err(answer.warnings);
        }
        assert!(query == OF_VIEWS || count >= sent, "{sent}: {answer:?}");
        Ok(count)
    }

    /// Checks results until they have these transfers. Only while the pipeline `recovers` may a query fail or warn.
    async fn follow(&mut self, node: &Node, more: u64, recovers: bool) {
        let (began, goal, mut good) = (Instant::now(), self.sent.load(SeqCst) + more, 0);
        for round in 0.. {
            match self.check(node, round).await {
                Ok(count) if count >= goal && good >= ROUNDS => return,
                Ok(_) => good += 1,
                Err(cause) => assert!(recovers && began.elapsed() < MAX_WAIT, "{cause}"),
            }
            assert!(began.elapsed() < 2 * MAX_WAIT, "{good} results");
        }
    }

    async fn replace(&mut self, node: &Node, statement: &str) {
        let mut command = node.command(&["sql", "-e", statement]);
        let replacing = std::thread::spawn(move || command.output().unwrap());
        for round in (0..).take_while(|_| !replacing.is_finished()) {
            // The views stand still for the switch, and the test can't bound how long that takes.
            drop(self.check(node, round).await);
        }
        let done = replacing.join().unwrap();
        assert!(done.status.success(), "{done:?}");
        self.follow(node, 10, true).await;
    }

    async fn pause(&mut self, node: &Node) {
        succeeded(sql(node, &[], "PAUSE debits"));
        let (began, sent) = (Instant::now(), self.sent.load(SeqCst));
        while self.sent.load(SeqCst) < sent + 2 {
            assert!(began.elapsed() < MAX_WAIT);
            tokio::task::yield_now().await;
        }
        for round in 0..2 {
            let warnings = self.check(node, round).await.unwrap_err();
            // A new process has only the newest commit points.
            let wanted = [OLD_SNAPSHOT, "have no moment in common"][round];
            assert!(warnings.contains(wanted), "{warnings}");
        }
        await_jobs(
            node,
            "total: it waits for the view that writes topic debits",
        );
        self.burst.store(20_000, SeqCst);
        while self.sent.load(SeqCst) < sent + 20_000 {
            assert!(began.elapsed() < MAX_WAIT);
            tokio::task::yield_now().await;
        }
        ask(&mut self.session, "RESUME debits").await.unwrap();
        let total = ask(&mut self.session, "SELECT n FROM total").await.unwrap();
        assert_eq!(total.values, "0", "{total:?}");
        self.follow(node, 10, true).await;
    }
}

#[track_caller]
fn check_totals(node: &Node) {
    let records = node.must("consume total --from-beginning --until-end").out;
    assert!(!records.is_empty());
    let mut totals = records
        .lines()
        .map(|it| it.parse::<serde_json::Value>().unwrap());
    assert!(totals.all(|it| it["n"] == 0), "{records}");
}

/// `restart` starts the node with this index again.
async fn run(mut nodes: Vec<Node>, restart: impl Fn(usize) -> Node) {
    let mut bank = Bank::open(&nodes).await;
    bank.follow(&nodes[0], 20, false).await;
    check_totals(&nodes[0]);
    bank.burst.store(3000, SeqCst);
    bank.follow(&nodes[0], 3000, false).await;
    check_totals(&nodes[0]);

    let jobs = sql(&nodes[0], &[], "SHOW JOBS").out;
    let at = (0..nodes.len()).find(|at| jobs.contains(&format!("node {}", at + 1)));
    let at = at.expect(&jobs);
    nodes.remove(at).kill();
    if let Some(other) = nodes.first() {
        bank.follow(other, 10, true).await;
    }
    nodes.insert(at, restart(at));
    bank.follow(&nodes[at], 10, true).await;
    check_totals(&nodes[0]);

    bank.replace(&nodes[0], REPLACE).await;
    bank.replace(&nodes[0], RENEW).await;
    bank.pause(&nodes[0]).await;
    check_totals(&nodes[0]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn no_money_appears_on_one_node() {
    block_on(async || {
        let dir = tempfile::tempdir().unwrap();
        let mut node = Node::start_reserved(dir.path());
        node.listen();
        let address = node.address.clone();
        let restart = |_| {
            let mut node = Node::start_at(dir.path(), &address);
            node.listen();
            node
        };
        run(vec![node], restart).await;
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn no_money_appears_on_three_nodes() {
    block_on(async || {
        let cluster = Nodes::new();
        run(cluster.start_all(), |at| cluster.start(at)).await;
    });
}

/// The node dies while the group's transaction has records in the strict topic, so that transaction can't even be aborted there.
#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_topic_without_enough_replicas_stops_only_its_dependents() {
    block_on(async || {
        let cluster = Nodes::new();
        let mut nodes = cluster.start_all();
        let mut bank = Bank::open(&nodes).await;
        nodes[0].must("topic alter debits --set min.insync.replicas=3");
        bank.follow(&nodes[0], 20, false).await;
        let jobs = sql(&nodes[0], &[], "SHOW JOBS").out;
        let at = (0..nodes.len()).find(|at| !jobs.contains(&format!("node {}", at + 1)));
        let at = at.expect(&jobs);
        nodes.remove(at).kill();
        await_jobs(&nodes[0], "topic debits takes no records now");
        let goal = bank.sent.load(SeqCst) + 20;
        until("the other view", || {
            let credits = sql(&nodes[0], &[], "SELECT sum(n) FROM credits").out;
            credits.trim().parse().is_ok_and(|it: u64| it >= goal)
        });
        // The view between the two can be retrying too, if the cluster reports no offsets for its inputs.
        until("the cause in the row of a dependent", || {
            let jobs = sql(&nodes[0], &[], "SHOW JOBS").out;
            let mut rows = jobs.lines();
            rows.any(|it| it.starts_with("total") && it.contains("debits is retrying"))
        });
        nodes.insert(at, cluster.start(at));
        bank.follow(&nodes[0], 10, true).await;
        check_totals(&nodes[0]);
    });
}
