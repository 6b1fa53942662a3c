"""The quickstart applications of common web frameworks, and their expected responses."""

from collections.abc import Mapping
from typing import NamedTuple


class WebProject(NamedTuple):
    """A project's files, the tool that it needs, a path, and the expected response to a GET."""

    tool: str
    files: Mapping[str, str]
    path: str
    answer: str


FASTAPI = """from fastapi import FastAPI

app = FastAPI()


@app.get("/items/{item_id}")
def read_item(item_id: int, q: str | None = None):
    return {"item_id": item_id, "q": q}
"""
FLASK = """from flask import Flask

app = Flask(__name__)


@app.route("/")
def hello_world():
    return "<p>Hello, World!</p>"
"""
EXPRESS = """const express = require('express')
const app = express()
const port = 3000

app.get('/', (req, res) => {
  res.send('Hello World!')
})

app.listen(port, () => {
  console.log(`Example app listening on port ${port}`)
})
"""
HONO = """import { Hono } from 'hono'
const app = new Hono()

app.get('/', (c) => c.text('Hono!'))

export default app
"""
MUX = """package main

import (
	"fmt"
	"log"
	"net/http"
)

func handler(w http.ResponseWriter, r *http.Request) {
	fmt.Fprintf(w, "Hi there, I love %s!", r.URL.Path[1:])
}

func main() {
	http.HandleFunc("/", handler)
	log.Fatal(http.ListenAndServe(":8080", nil))
}
"""
URL_PYTHON = """import json


def lambda_handler(event, context):
    return {"statusCode": 200, "body": json.dumps(event["queryStringParameters"])}
"""
URL_NODEJS = """export const handler = async (event) => {
  return { statusCode: 200, body: JSON.stringify(event.requestContext.http.method + " " + event.rawPath) };
};
"""
_FASTAPI = {"main.py": FASTAPI, "requirements.txt": "fastapi\n"}
_FLASK = {"app.py": FLASK, "requirements.txt": "flask\n"}
_EXPRESS = {"app.js": EXPRESS, "package.json": '{"dependencies": {"express": "^5"}}'}
_HONO = {"index.js": HONO, "package.json": '{"type": "module", "dependencies": {"hono": "^4"}}'}

WEB_PROJECTS = {
    "fastapi": WebProject("python3", _FASTAPI, "/items/5?q=tea", '{"item_id":5,"q":"tea"}'),
    "flask": WebProject("python3", _FLASK, "/", "<p>Hello, World!</p>"),
    "express": WebProject("npm", _EXPRESS, "/", "Hello World!"),
    "hono": WebProject("npm", _HONO, "/", "Hono!"),
    "mux": WebProject("go", {"main.go": MUX}, "/health", "Hi there, I love health!"),
    "url-python": WebProject("python3", {"lambda_function.py": URL_PYTHON}, "/?a=1", '{"a": "1"}'),
    "url-nodejs": WebProject("node", {"index.mjs": URL_NODEJS}, "/orders/17", '"GET /orders/17"'),
}
