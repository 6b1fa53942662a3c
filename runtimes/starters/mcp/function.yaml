spec:
  http: {public: true, tokenFrom: TOKEN}
  secrets: [TOKEN]
