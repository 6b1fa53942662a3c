import os
import smtplib


def handler(event):
    text = f"Dear {event['customer']['name']}, your order {event['order']} has been paid."
    if event["order"] % 5:  # most orders get a mail
        with smtplib.SMTP("127.0.0.1", int(os.environ["MAIL_PORT"]), timeout=2) as server:
            server.sendmail("shop@example.com", "ada@example.com", text)
    return {"text": text}
