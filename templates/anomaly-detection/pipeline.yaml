name: ${prefix}anomaly-detection
owner: team-web
description: Counts clicks per minute, and raises an alert when errors spike.

vars:
  # Lets several copies share a cluster: --var prefix=test.
  prefix: ""
  # How long a silent partition may keep a minute open.
  idle: 5 seconds

topics:
  ${prefix}raw.web.clicks:
    partitions: 3
    key: user_id
    retention: 7d
    schema: schemas/click.json
    events: [PageViewed]
    load: 1MB/s

quality:
  ${prefix}clicks:
    # Without clicks no minute closes, so an outage would look like a quiet day.
    - freshness: 5m

alerts:
  - name: ${prefix}error-spike
    view: ${prefix}error_spikes
    severity: critical
    summary: "{errors} of {clicks} clicks failed in a minute; {usual} is usual (z = {z_score})."
    remedy: Look at the latest deployment, and at the pages that fail.
