// Calls the guide's RecordCipher for each line of stdin. See end-to-end-encryption-doc.test.ts.
import { createInterface } from 'node:readline'

const { RecordCipher } = await import(`${process.cwd()}/record-cipher.mjs`)
const bytes = (hex) => (hex === 'null' ? null : Buffer.from(hex, 'hex'))

for await (const line of createInterface({ input: process.stdin })) {
  const [operation, keys, currentKeyId, context, value] = line.split(' ')
  const pairs = keys.split(',').map((pair) => pair.split(':'))
  try {
    const cipher = new RecordCipher(
      new Map(pairs.map(([id, key]) => [Number(id), bytes(key)])),
      Number(currentKeyId),
    )
    console.log(cipher[operation](bytes(value), bytes(context).toString())?.toString('hex') ?? 'null')
  } catch (error) {
    console.log(error.message)
  }
}
