"""Checks deliveries by the official library of Standard Webhooks: an array of {headers, body, secrets, webhook, keys} is the input, and a
line for each says whether each secret and key believes it."""

import json
import sys

from standardwebhooks import Webhook, WebhookAsymmetric, WebhookVerificationError


def believes(checker, delivery):
    try:
        checker.verify(delivery["body"], delivery["headers"])
        return True
    except WebhookVerificationError as error:
        return str(error)


for delivery in json.load(sys.stdin):
    checkers = [Webhook(secret) for secret in delivery["secrets"]]
    checkers += [WebhookAsymmetric(delivery["webhook"], [key]) for key in delivery["keys"]]
    print(json.dumps([believes(checker, delivery) for checker in checkers]))
