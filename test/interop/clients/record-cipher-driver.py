"""Calls the guide's RecordCipher for each line of stdin. See end-to-end-encryption-doc.test.ts."""

import sys

from record_cipher import RecordCipher

for line in sys.stdin:
    operation, keys, current_key_id, context, value = line.rstrip("\n").split(" ")
    try:
        pairs = (pair.split(":") for pair in keys.split(","))
        cipher = RecordCipher({int(key_id): bytes.fromhex(key) for key_id, key in pairs}, int(current_key_id))
        value = None if value == "null" else bytes.fromhex(value)
        result = getattr(cipher, operation)(value, bytes.fromhex(context).decode())
        print("null" if result is None else result.hex(), flush=True)
    except ValueError as error:
        print(error, flush=True)
