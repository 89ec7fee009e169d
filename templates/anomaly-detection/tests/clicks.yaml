- name: clicks count in their own minute, and a retry counts once
  given:
    clicks:
      - { event_id: c1, event_time: 2026-01-01T12:00:05Z, user_id: 1, status: 200 }
      - { event_id: c2, event_time: 2026-01-01T12:01:02Z, user_id: 1, status: 500 }
      - { event_id: c3, event_time: 2026-01-01T12:00:58Z, user_id: 1, status: 200 }
      - { event_id: c3, event_time: 2026-01-01T12:00:58Z, user_id: 1, status: 200 }
  expect:
    clicks_per_minute:
      - { window_start: 2026-01-01T12:00:00Z, clicks: 2, errors: 0 }
      - { window_start: 2026-01-01T12:01:00Z, clicks: 1, errors: 1 }

- name: a click for a closed minute is kept aside
  given:
    clicks:
      - { event_id: c1, event_time: 2026-01-01T12:00:05Z, user_id: 1, status: 200 }
      - { event_id: c2, event_time: 2026-01-01T12:02:00Z, user_id: 1, status: 200 }
      - { event_id: c3, event_time: 2026-01-01T12:00:30Z, user_id: 1, status: 200 }
  expect:
    clicks_per_minute: [{ clicks: 1 }, { clicks: 1 }]
  late:
    clicks_per_minute: [{ event_id: c3 }]

- name: five errors after quiet minutes raise the alert
  given:
    clicks:
      - { event_id: c1, event_time: 2026-01-01T12:00:00Z, user_id: 1, status: 200 }
      - { event_id: c2, event_time: 2026-01-01T12:01:00Z, user_id: 1, status: 200 }
      - { event_id: c3, event_time: 2026-01-01T12:02:00Z, user_id: 1, status: 200 }
      - { event_id: c4, event_time: 2026-01-01T12:03:00Z, user_id: 1, status: 503 }
      - { event_id: c5, event_time: 2026-01-01T12:03:01Z, user_id: 1, status: 503 }
      - { event_id: c6, event_time: 2026-01-01T12:03:02Z, user_id: 1, status: 503 }
      - { event_id: c7, event_time: 2026-01-01T12:03:03Z, user_id: 1, status: 503 }
      - { event_id: c8, event_time: 2026-01-01T12:03:04Z, user_id: 1, status: 503 }
  alerts:
    error-spike: [{ window_start: 2026-01-01T12:03:00Z, errors: 5, z_score: 5 }]

- name: one error is no spike
  given:
    clicks:
      - { event_id: c1, event_time: 2026-01-01T12:00:00Z, user_id: 1, status: 200 }
      - { event_id: c2, event_time: 2026-01-01T12:01:00Z, user_id: 1, status: 200 }
      - { event_id: c3, event_time: 2026-01-01T12:02:00Z, user_id: 1, status: 200 }
      - { event_id: c4, event_time: 2026-01-01T12:03:00Z, user_id: 1, status: 503 }
  alerts:
    error-spike: false
