from flask import Flask, request

app = Flask(__name__)


@app.get("/")
def greet():
    """Answers a browser: /?name=Ada."""
    return {"greeting": f"Hello, {request.args.get('name', 'world')}!"}


@app.post("/")
def take():
    """Takes JSON. Events and `kn-lambda invoke` arrive here, too."""
    return {"greeting": f"Hello, {request.json.get('name', 'world')}!"}
