import { expect, test } from 'vitest'
import {
  defaultConsumerProtocolSubscription,
  writeConsumerProtocolSubscription,
} from '../../../../protocol/generated/consumer-protocol.ts'
import { encodeVersioned } from '../../../../protocol/version-prefix.ts'
import { parseSubscribedTopics } from './subscription.ts'

/** Encodes a consumer's topic subscription (its JoinGroup metadata) at version 0. */
function subscription(...topics: readonly string[]): Buffer {
  const value = { ...defaultConsumerProtocolSubscription(), topics: [...topics] }
  return Buffer.from(encodeVersioned(writeConsumerProtocolSubscription, 0, value))
}

test('parses the topics of a subscription regardless of its version and trailing bytes', () => {
  const metadata = subscription('a', 'b')
  const suffixes = ['', '00000000', '00000007', '00000000ffff', '00000000ffffffff0001', 'ff0102']
  for (const version of [0, 1, 2, 3, 9, 32_767, -1, -7])
    for (const suffix of suffixes) {
      const bytes = Buffer.concat([metadata, Buffer.from(suffix, 'hex')])
      bytes.writeInt16BE(version, 0)
      expect(parseSubscribedTopics(bytes)).toEqual(['a', 'b'])
    }
})

test('returns an empty list for a subscription without topics', () => {
  expect(parseSubscribedTopics(Buffer.from('00010000000000000000', 'hex'))).toEqual([])
})

test('returns null for a truncated or malformed subscription', () => {
  const metadata = subscription('a', 'b')
  for (let length = 0; length < metadata.length; length++)
    expect(parseSubscribedTopics(metadata.subarray(0, length))).toBeNull()
  expect(parseSubscribedTopics(Buffer.from('ffff', 'hex'))).toBeNull()
})

test('returns null for a name that V8 would not hash', () => {
  expect(parseSubscribedTopics(subscription('a'.repeat(16_384)))).toBeNull()
})
