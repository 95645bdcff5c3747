import { readInt16 } from '../base/bytes.ts'
import { MalformedError, Reader } from './reader.ts'
import { Writer } from './writer.ts'

type Write<Value> = (writer: Writer, version: number, value: Value) => void
type Read<Value> = (reader: Reader, version: number) => Value

/**
 * Encodes a value with an int16 version prefix, as used by coordinator records and the consumer protocol. The
 * result is a slice of a shared slab, so copy it if you need to retain it.
 */
export function encodeVersioned<Value>(write: Write<Value>, version: number, value: Value): Buffer {
  return encodePrefixed(write, version, version, value)
}

/** Encodes a coordinator record's key, prefixed with the int16 record type. Keys have only version 0. */
export function encodeRecordKey<Value>(write: Write<Value>, type: number, value: Value): Buffer {
  return encodePrefixed(write, type, 0, value)
}

/**
 * Returns the leading int16: the version of a value, or the record type of a key.
 * @throws MalformedError
 */
export function readVersionPrefix(bytes: Buffer): number {
  if (bytes.length < 2)
    throw new MalformedError(`expected a 2-byte version number, but got ${bytes.length} bytes`)
  return readInt16(bytes, 0)
}

/**
 * Decodes a value with an int16 version prefix.
 * @throws MalformedError if the data is invalid or the version exceeds `versionMax`
 */
export function decodeVersioned<Value>(read: Read<Value>, versionMax: number, bytes: Buffer): Value {
  const version = readVersionPrefix(bytes)
  if (version < 0 || version > versionMax)
    throw new MalformedError(
      `unsupported record version ${version}; the highest supported version is ${versionMax}`,
    )
  return read(new Reader(bytes, 2), version)
}

/**
 * Decodes a coordinator record's key. Skips the type prefix, which the caller has already used to select
 * `read`.
 * @throws MalformedError
 */
export function decodeRecordKey<Value>(read: Read<Value>, bytes: Buffer): Value {
  return read(new Reader(bytes, 2), 0)
}

function encodePrefixed<Value>(write: Write<Value>, prefix: number, version: number, value: Value): Buffer {
  const writer = new Writer(true)
  writer.int16(prefix)
  write(writer, version, value)
  return writer.finish().pieces[0] as Buffer
}
