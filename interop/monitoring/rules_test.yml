# Every rule must fire for the node "sick", and none for the node "well".
rule_files: [../../monitoring/prometheus/rules.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="mainstem",instance="sick"}', values: 0+0x30 }
      - { series: 'up{job="mainstem",instance="well"}', values: 1+0x30 }
      - { series: 'mainstem_offline_partitions{instance="sick"}', values: 1+0x30 }
      - { series: 'mainstem_offline_partitions{instance="well"}', values: 0+0x30 }
      - { series: 'mainstem_disk_full{instance="sick"}', values: 1+0x30 }
      - { series: 'mainstem_disk_full{instance="well"}', values: 0+0x30 }
      - { series: 'mainstem_disk_free_bytes{instance="sick"}', values: 2+0x30 }
      - { series: 'mainstem_disk_free_bytes{instance="well"}', values: 50+0x30 }
      - { series: 'mainstem_disk_size_bytes{instance="sick"}', values: 100+0x30 }
      - { series: 'mainstem_disk_size_bytes{instance="well"}', values: 100+0x30 }
      - { series: 'process_open_fds{job="mainstem",instance="sick"}', values: 95+0x30 }
      - { series: 'process_open_fds{job="mainstem",instance="well"}', values: 50+0x30 }
      - { series: 'process_max_fds{job="mainstem",instance="sick"}', values: 100+0x30 }
      - { series: 'process_max_fds{job="mainstem",instance="well"}', values: 100+0x30 }
      - { series: 'mainstem_errors_total{routine="false",instance="sick"}', values: 0+600x30 }
      - { series: 'mainstem_errors_total{routine="false",instance="well"}', values: 0+0x30 }
      - { series: 'mainstem_errors_total{routine="true",instance="sick"}', values: 0+0x30 }
      - { series: 'mainstem_errors_total{routine="true",instance="well"}', values: 0+600x30 }
      - { series: 'mainstem_group_behind_seconds{instance="sick",group="g"}', values: 900+0x30 }
      - { series: 'mainstem_group_behind_seconds{instance="well",group="g"}', values: 5+0x30 }
      - { series: 'mainstem_contract_violations_total{instance="sick"}', values: 0+600x30 }
      - { series: 'mainstem_contract_violations_total{instance="well"}', values: 7+0x30 }
      - { series: 'mainstem_job_up{instance="sick"}', values: 0+0x30 }
      - { series: 'mainstem_job_up{instance="well"}', values: 1+0x30 }
      - { series: 'mainstem_job_dead_letters_total{instance="sick"}', values: 0+600x30 }
      - { series: 'mainstem_job_dead_letters_total{instance="well"}', values: 7+0x30 }
      - { series: 'mainstem_connector_up{instance="sick"}', values: 0+0x30 }
      - { series: 'mainstem_connector_up{instance="well"}', values: 1+0x30 }
      - { series: 'mainstem_connector_bad_records_total{instance="sick"}', values: 0+600x30 }
      - { series: 'mainstem_connector_bad_records_total{instance="well"}', values: 7+0x30 }
      - { series: 'mainstem_group_lost_in_seconds{instance="sick"}', values: 7200-60x30 }
      - { series: 'mainstem_group_lost_in_seconds{instance="well"}', values: 86400-60x30 }
      - { series: 'mainstem_topic_under_replicated_partitions{instance="sick"}', values: 1+0x30 }
      - { series: 'mainstem_topic_under_replicated_partitions{instance="well"}', values: 0+0x30 }
      - { series: 'mainstem_topic_idle_seconds{instance="sick",topic="stopped"}', values: 0+0x19 60+60x10 }
      - { series: 'mainstem_topic_idle_seconds{instance="well",topic="busy"}', values: 0+0x30 }
      - { series: 'mainstem_topic_idle_seconds{instance="well",topic="rare"}', values: 0+60x30 }
      - { series: 'mainstem_share_dead_letters_total{instance="sick"}', values: 0+0x30 }
      - { series: 'mainstem_share_dead_letters_total{instance="well"}', values: 7+0x30 }
      - { series: 'mainstem_share_records_discarded_total{instance="sick"}', values: 0+600x30 }
      - { series: 'mainstem_share_records_discarded_total{instance="well"}', values: 7+0x30 }
      - { series: 'mainstem_share_dead_letters_waiting{instance="sick"}', values: 1+0x30 }
      - { series: 'mainstem_share_dead_letters_waiting{instance="well"}', values: 0+0x30 }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="NodeDown",instance="sick"}', value: 1 }
          - { labels: '{alertname="PartitionsOffline",instance="sick"}', value: 1 }
          - { labels: '{alertname="DiskFull",instance="sick"}', value: 1 }
          - { labels: '{alertname="DiskFilling",instance="sick"}', value: 1 }
          - { labels: '{alertname="DescriptorsLow",instance="sick"}', value: 1 }
          - { labels: '{alertname="RequestErrors",instance="sick"}', value: 1 }
          - { labels: '{alertname="GroupBehind",instance="sick"}', value: 1 }
          - { labels: '{alertname="ContractViolations",instance="sick"}', value: 1 }
          - { labels: '{alertname="JobDown",instance="sick"}', value: 1 }
          - { labels: '{alertname="JobDeadLetters",instance="sick"}', value: 1 }
          - { labels: '{alertname="ConnectorDown",instance="sick"}', value: 1 }
          - { labels: '{alertname="ConnectorDeadLetters",instance="sick"}', value: 1 }
          - { labels: '{alertname="RetentionDanger",instance="sick"}', value: 1 }
          - { labels: '{alertname="TopicStale",instance="sick"}', value: 1 }
          - { labels: '{alertname="PartitionsUnderReplicated",instance="sick"}', value: 1 }
          - { labels: '{alertname="QueueFailures",instance="sick"}', value: 1 }
          - { labels: '{alertname="QueueBlocked",instance="sick"}', value: 1 }
