spec:
  emits: [invoice.overdue]
  schedules:
    - {name: weekly, schedule: "0 8 * * mon", timeZone: UTC}
stages:
  staging:
    schedules:
      - {name: daily, schedule: "0 8 * * *", timeZone: UTC}
