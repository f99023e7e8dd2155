//! The rdkafka crate, which is librdkafka.
mod contract;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use contract::{Client, Leave, MISSING, Record, Result};
use futures_executor::block_on;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::{ClientContext, DefaultClientContext, OAuthToken};
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext};
use rdkafka::message::{BorrowedMessage, Header, Headers, Message, OwnedHeaders};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};

const PATIENCE: Duration = Duration::from_secs(30);
const MOMENT: Duration = Duration::from_millis(100);

fn main() {
    let address = std::env::args().nth(1).expect("an address");
    let admin = config(&address, &[]).create().expect("an admin client");
    contract::serve("0.40.0", Rdkafka { address, admin, producers: HashMap::new() });
}

fn config(address: &str, more: &[(&str, &str)]) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", address);
    for (key, value) in security() {
        config.set(key, value);
    }
    for (key, value) in more {
        config.set(*key, *value);
    }
    config
}

/// How to connect, if not in the clear and as nobody; ../README.md has the words of the environment.
fn security() -> Vec<(&'static str, String)> {
    let Ok(authority) = std::env::var("KAFKA_CA") else { return Vec::new() };
    let mut all = vec![("security.protocol", "SSL".into()), ("ssl.ca.location", authority)];
    if let Ok(own) = std::env::var("KAFKA_CERTIFICATE") {
        all.extend([("ssl.certificate.location", own.clone()), ("ssl.key.location", own)]);
    }
    if let (Ok(user), Ok(password)) = (std::env::var("KAFKA_USER"), std::env::var("KAFKA_PASSWORD")) {
        all.extend([("security.protocol", "SASL_SSL".into()), ("sasl.mechanism", "SCRAM-SHA-512".into()), ("sasl.username", user), ("sasl.password", password)]);
    }
    if token().is_some() {
        all.extend([("security.protocol", "SASL_SSL".into()), ("sasl.mechanism", "OAUTHBEARER".into())]);
    }
    all
}

fn token() -> Option<String> {
    std::env::var("KAFKA_TOKEN").ok()
}

/// Hands the token to producers and consumers that log in by OAUTHBEARER. They ask for it when they are polled.
struct Login;

impl ClientContext for Login {
    const ENABLE_REFRESH_OAUTH_TOKEN: bool = true;

    fn generate_oauth_token(&self, _: Option<&str>) -> std::result::Result<OAuthToken, Box<dyn std::error::Error>> {
        let expires = SystemTime::now().duration_since(UNIX_EPOCH)? + Duration::from_secs(3600);
        Ok(OAuthToken { token: token().ok_or("no token")?, principal_name: "client".into(), lifetime_ms: expires.as_millis() as i64 })
    }
}

impl ConsumerContext for Login {}

struct Rdkafka {
    address: String,
    admin: AdminClient<DefaultClientContext>,
    producers: HashMap<String, FutureProducer<Login>>, // by how they produce
}

fn received(m: &BorrowedMessage) -> Record {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let from = m.headers().and_then(|all| all.iter().find(|h| h.key == "from")).and_then(|h| h.value);
    Record { key: m.key().map(text).unwrap_or_default(), value: m.payload().map(text), from: from.map_or("-".into(), text) }
}

fn send(producer: &FutureProducer<Login>, topic: &str, records: &[Record]) -> Result<()> {
    let mut sent = Vec::new();
    for r in records {
        let headers = OwnedHeaders::new().insert(Header { key: "from", value: Some(&r.from) });
        let mut record = FutureRecord::to(topic).key(&r.key).headers(headers);
        if let Some(value) = &r.value {
            record = record.payload(value);
        }
        sent.push(producer.send_result(record).map_err(|(error, _)| error)?);
    }
    for delivery in sent {
        block_on(delivery)?.map_err(|(error, _)| error)?;
    }
    Ok(())
}

impl Rdkafka {
    /// The crate's AdminClient never asks its context for a token, so it cannot log in with ours.
    fn admin(&self) -> Result<&AdminClient<DefaultClientContext>> {
        if token().is_some() { Err(MISSING.into()) } else { Ok(&self.admin) }
    }

    fn transactional(&self, id: &str) -> Result<FutureProducer<Login>> {
        let producer: FutureProducer<Login> = config(&self.address, &[("transactional.id", id)]).create_with_context(Login)?;
        producer.init_transactions(PATIENCE)?;
        Ok(producer)
    }

    fn transact(&mut self, topic: &str, commit: bool, records: &[Record]) -> Result<()> {
        if !self.producers.contains_key("transactional") {
            self.producers.insert("transactional".into(), self.transactional("rust-rdkafka")?);
        }
        let producer = &self.producers["transactional"];
        producer.begin_transaction()?;
        send(producer, topic, records)?;
        if commit { producer.commit_transaction(PATIENCE)? } else { producer.abort_transaction(PATIENCE)? }
        Ok(())
    }
}

impl Client for Rdkafka {
    fn create(&mut self, topic: &str, partitions: i32, replicas: i32) -> Result<()> {
        let topic = NewTopic::new(topic, partitions, TopicReplication::Fixed(replicas));
        for result in block_on(self.admin()?.create_topics([&topic], &AdminOptions::new()))? {
            result.map_err(|(_, code)| code)?;
        }
        Ok(())
    }

    fn describe(&mut self, topic: &str) -> Result<BTreeMap<i32, Vec<i32>>> {
        let metadata = self.admin()?.inner().fetch_metadata(Some(topic), PATIENCE)?;
        Ok(metadata.topics()[0].partitions().iter().map(|p| (p.id(), p.replicas().to_vec())).collect())
    }

    fn delete(&mut self, topic: &str) -> Result<()> {
        for result in block_on(self.admin()?.delete_topics(&[topic], &AdminOptions::new()))? {
            result.map_err(|(_, code)| code)?;
        }
        Ok(())
    }

    fn produce(&mut self, topic: &str, how: &str, records: Vec<Record>) -> Result<()> {
        if how == "commit" || how == "abort" {
            return self.transact(topic, how == "commit", &records);
        }
        if !self.producers.contains_key(how) {
            let (idempotent, codec) = if how == "idempotent" { ("true", "none") } else { ("false", how) };
            let options = [("enable.idempotence", idempotent), ("compression.type", codec), ("linger.ms", "10")];
            self.producers.insert(how.into(), config(&self.address, &options).create_with_context(Login)?);
        }
        send(&self.producers[how], topic, &records)
    }

    fn read(&mut self, topic: &str, time: i64, count: usize) -> Result<Vec<Record>> {
        let consumer: BaseConsumer<Login> = config(&self.address, &[("group.id", "unused"), ("enable.auto.commit", "false")]).create_with_context(Login)?;
        let mut times = TopicPartitionList::new();
        for id in self.describe(topic)?.into_keys() {
            times.add_partition_offset(topic, id, Offset::Offset(time))?;
        }
        consumer.assign(&consumer.offsets_for_times(times, PATIENCE)?)?;
        let mut records = Vec::new();
        while records.len() < count {
            if let Some(message) = consumer.poll(MOMENT) {
                records.push(received(&message?));
            }
        }
        Ok(records)
    }

    fn copy(&mut self, group: &str, from: &str, to: &str, count: usize) -> Result<Vec<Record>> {
        let options = [("group.id", group), ("enable.auto.commit", "false"), ("auto.offset.reset", "earliest"), ("isolation.level", "read_committed")];
        let consumer: BaseConsumer<Login> = config(&self.address, &options).create_with_context(Login)?;
        consumer.subscribe(&[from])?;
        let producer = self.transactional(group)?;
        let mut copied = Vec::new();
        while copied.len() < count {
            let Some(message) = consumer.poll(MOMENT) else { continue };
            let record = received(&message?);
            producer.begin_transaction()?;
            send(&producer, to, std::slice::from_ref(&record))?;
            producer.send_offsets_to_transaction(&consumer.position()?, &consumer.group_metadata().ok_or("no group")?, PATIENCE)?;
            producer.commit_transaction(PATIENCE)?;
            copied.push(record);
        }
        Ok(copied)
    }

    fn join(&mut self, group: &str, topic: &str, got: Box<dyn Fn(Record) + Send>) -> Result<Leave> {
        let options = [("group.id", group), ("enable.auto.commit", "false"), ("auto.offset.reset", "earliest"),
            ("heartbeat.interval.ms", "500"), ("session.timeout.ms", "10000")];
        let consumer: BaseConsumer<Login> = config(&self.address, &options).create_with_context(Login)?;
        consumer.subscribe(&[topic])?;
        let leaving = Arc::new(AtomicBool::new(false));
        let told = leaving.clone();
        let member = thread::spawn(move || {
            while !told.load(Ordering::Relaxed) {
                match consumer.poll(MOMENT) {
                    None => {}
                    Some(Err(error)) => eprintln!("{error}"),
                    Some(Ok(message)) => {
                        got(received(&message));
                        if let Err(error) = consumer.commit_message(&message, CommitMode::Sync) {
                            eprintln!("{error}"); // a dead broker's: the next commit says it again
                        }
                    }
                }
            }
        });
        Ok(Box::new(move || {
            leaving.store(true, Ordering::Relaxed);
            member.join().map_err(|_| "the member panicked".into())
        }))
    }
}
