from flask import Flask, request

app = Flask(__name__)


@app.get("/")
def greet():
    """Handles GET requests, such as /?name=Ada."""
    return {"greeting": f"Hello, {request.args.get('name', 'world')}!"}


@app.post("/")
def greet_from_json():
    """Handles POST requests with a JSON body, including events and `kn-lambda invoke`."""
    return {"greeting": f"Hello, {request.json.get('name', 'world')}!"}
