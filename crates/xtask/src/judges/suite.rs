//! The suites, and where each has its table of cases.

use std::path::PathBuf;

use anyhow::Result;
use clap::ValueEnum;

use super::place::{Place, Setup};
use super::{Cases, apache, franz_go, kafka_python, librdkafka, sarama};

/// A test suite of another project.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Suite {
    /// Integration tests of kafka-python.
    KafkaPython,
    /// The same over SASL_SSL, and those about TLS and logins.
    KafkaPythonSecured,
    /// Tests of franz-go.
    FranzGo,
    /// Some of them over TLS, and those about SCRAM.
    FranzGoSecured,
    /// Tests of librdkafka.
    Librdkafka,
    /// Those of groups with the consumer protocol, and those of share groups.
    LibrdkafkaGroups,
    /// Some of them over SASL_SSL, and those about logins.
    LibrdkafkaSecured,
    /// Some of them on three nodes.
    LibrdkafkaReplicated,
    /// Functional tests of sarama.
    Sarama,
    /// The same on three nodes, and those that stop a broker.
    SaramaReplicated,
    /// Apache Kafka's cluster tests.
    ApacheCluster,
    /// Those that need several brokers.
    ApacheReplicated,
    /// Integration tests of Kafka Streams.
    ApacheStreams,
    /// Apache Kafka's test programs and examples.
    ApachePrograms,
}

impl Suite {
    pub fn name(self) -> &'static str {
        match self {
            Self::KafkaPython => "kafka-python",
            Self::KafkaPythonSecured => "kafka-python-secured",
            Self::FranzGo => "franz-go",
            Self::FranzGoSecured => "franz-go-secured",
            Self::Librdkafka => "librdkafka",
            Self::LibrdkafkaGroups => "librdkafka-groups",
            Self::LibrdkafkaSecured => "librdkafka-secured",
            Self::LibrdkafkaReplicated => "librdkafka-replicated",
            Self::Sarama => "sarama",
            Self::SaramaReplicated => "sarama-replicated",
            Self::ApacheCluster => "apache-cluster",
            Self::ApacheReplicated => "apache-replicated",
            Self::ApacheStreams => "apache-streams",
            Self::ApachePrograms => "apache-programs",
        }
    }

    pub fn setup(self) -> Setup {
        match self {
            Self::KafkaPythonSecured | Self::FranzGoSecured | Self::LibrdkafkaSecured => {
                Setup::Secured
            }
            Self::LibrdkafkaReplicated | Self::SaramaReplicated | Self::ApacheReplicated => {
                Setup::Replicated
            }
            _ => Setup::Lone,
        }
    }

    /// The table of cases.
    pub fn table(self) -> PathBuf {
        let file = match self {
            Self::KafkaPython => "clients/kafka-python.tsv",
            Self::KafkaPythonSecured => "clients/kafka-python-secured.tsv",
            Self::FranzGo => "clients/franz-go.tsv",
            Self::FranzGoSecured => "clients/franz-go-secured.tsv",
            Self::Librdkafka => "clients/librdkafka.tsv",
            Self::LibrdkafkaGroups => "clients/librdkafka-groups.tsv",
            Self::LibrdkafkaSecured => "clients/librdkafka-secured.tsv",
            Self::LibrdkafkaReplicated => "clients/librdkafka-replicated.tsv",
            Self::Sarama => "clients/sarama.tsv",
            Self::SaramaReplicated => "clients/sarama-replicated.tsv",
            Self::ApacheCluster => "apache-cluster-tests/cases.tsv",
            Self::ApacheReplicated => "apache-cluster-tests/replicated.tsv",
            Self::ApacheStreams => "apache-streams/tests.tsv",
            Self::ApachePrograms => "apache-streams/programs.tsv",
        };
        crate::root().join("interop/judges").join(file)
    }

    /// Runs the given cases. Returns those that passed.
    pub fn run(self, place: &Place, cases: &Cases) -> Result<Cases> {
        match self {
            Self::KafkaPython | Self::KafkaPythonSecured => kafka_python::run(place, cases),
            Self::FranzGo | Self::FranzGoSecured => franz_go::run(place, cases),
            Self::Librdkafka | Self::LibrdkafkaSecured | Self::LibrdkafkaReplicated => {
                librdkafka::run(place, cases, "classic")
            }
            Self::LibrdkafkaGroups => librdkafka::run(place, cases, "consumer"),
            Self::Sarama | Self::SaramaReplicated => sarama::run(place, cases),
            Self::ApacheCluster | Self::ApacheReplicated => apache::cluster(place, cases),
            Self::ApacheStreams => apache::streams(place, cases),
            Self::ApachePrograms => apache::programs(place, cases),
        }
    }
}
