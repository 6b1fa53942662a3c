spec:
  schedules:
    - {name: hourly, schedule: "0 * * * *"}  # minute, hour, day, month, weekday
