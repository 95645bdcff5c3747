import { expect, test } from 'vitest'
import {
  defaultOffsetCommitValue,
  OFFSET_COMMIT_KEY_TYPE,
  readOffsetCommitKey,
  readOffsetCommitValue,
  writeOffsetCommitKey,
  writeOffsetCommitValue,
} from './generated/group-records.ts'
import { MalformedError } from './reader.ts'
import {
  decodeRecordKey,
  decodeVersioned,
  encodeRecordKey,
  encodeVersioned,
  readVersionPrefix,
} from './version-prefix.ts'

test('prefixes a value with its version', () => {
  const value = { ...defaultOffsetCommitValue(), offset: 12, metadata: 'm', commitTimestamp: 99 }
  for (const version of [2, 3, 4]) {
    const bytes = encodeVersioned(writeOffsetCommitValue, version, value)
    expect(readVersionPrefix(bytes)).toBe(version)
    expect(decodeVersioned(readOffsetCommitValue, 4, bytes)).toEqual(value)
  }
})

test('prefixes a record key with its type', () => {
  const key = { group: 'g', topic: 't', partition: 3 }
  const bytes = encodeRecordKey(writeOffsetCommitKey, OFFSET_COMMIT_KEY_TYPE, key)
  expect(bytes.toString('hex')).toBe('0001' + '000167' + '000174' + '00000003')
  expect(readVersionPrefix(bytes)).toBe(OFFSET_COMMIT_KEY_TYPE)
  expect(decodeRecordKey(readOffsetCommitKey, bytes)).toEqual(key)
})

test('rejects an unknown or truncated version prefix', () => {
  expect(() => decodeVersioned(readOffsetCommitValue, 4, Buffer.from([0, 5, 0]))).toThrow(MalformedError)
  expect(() => decodeVersioned(readOffsetCommitValue, 4, Buffer.from([0xff, 0xff]))).toThrow(MalformedError)
  expect(() => decodeVersioned(readOffsetCommitValue, 4, Buffer.from([0]))).toThrow(MalformedError)
})
