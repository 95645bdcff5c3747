"""Verifies deliveries with the official Standard Webhooks library.

The input is an array of {headers, body, secrets, webhook, keys}. Prints one line per delivery, with the
verification result for each secret and key.
"""

import json
import sys

from standardwebhooks import Webhook, WebhookAsymmetric, WebhookVerificationError


def verifies(checker, delivery):
    try:
        checker.verify(delivery["body"], delivery["headers"])
        return True
    except WebhookVerificationError as error:
        return str(error)


for delivery in json.load(sys.stdin):
    checkers = [Webhook(secret) for secret in delivery["secrets"]]
    checkers += [WebhookAsymmetric(delivery["webhook"], [key]) for key in delivery["keys"]]
    print(json.dumps([verifies(checker, delivery) for checker in checkers]))
