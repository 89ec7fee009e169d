//! A schema registry with Confluent's API, and data contracts.
