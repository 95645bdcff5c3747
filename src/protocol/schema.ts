import type { Uuid } from '../base/uuid.ts'

/**
 * A range of message versions, such as `3`, `0-2` or `4+`.
 *
 * This module declares Kafka message schemas as TypeScript data. `Infer` derives the message types, and
 * scripts/generate-codecs.ts generates the codecs in src/protocol/generated. Omitted field options mean:
 * - `versions`: all versions of the enclosing message or struct.
 * - `nullable`: never null. Nullable structs follow KIP-893.
 * - `default`: the type's zero value (0, false, '', [], the zero UUID, or a struct of defaults).
 * - `tag`: not a tagged field (KIP-482).
 * - `ignorable`: encoding a non-default value fails in a version without the field.
 */
export type Versions = `${number}` | `${number}-${number}` | `${number}+`

/** Record batches to send, from any source, such as a Buffer or a file region. */
export interface RecordsSource {
  readonly byteLength: number
}

/**
 * Java's `Long.MAX_VALUE` as the nearest double, which `Writer` encodes as the exact value. The default of
 * fields that mean "no limit".
 */
export const INT64_MAX = 2 ** 63

interface FieldOptions {
  readonly versions?: Versions
  readonly tag?: number
  readonly ignorable?: boolean
}

interface NumberOptions extends FieldOptions {
  readonly default?: number
}

interface BooleanOptions extends FieldOptions {
  readonly default?: boolean
}

interface NullableOptions extends FieldOptions {
  readonly nullable?: Versions | true
  readonly default?: null
}

interface StringOptions extends FieldOptions {
  readonly nullable?: Versions | true
  readonly default?: string | null
  /**
   * If false, the string has an int16 length even in flexible versions. Used for the client ID in the request
   * header.
   */
  readonly compact?: false
}

type NullOf<Options> = Options extends { readonly nullable: Versions | true } ? null : never

/** Field types that decode to a single JavaScript value. */
type ScalarType =
  | 'bool'
  | 'int8'
  | 'int16'
  | 'uint16'
  | 'int32'
  | 'int64'
  | 'float64'
  | 'uuid'
  | 'string'
  | 'bytes'

/** A field definition of any type, as read by the codec generator. */
export interface AnyField extends FieldOptions {
  readonly type: ScalarType | 'records' | 'array' | 'struct'
  readonly nullable?: Versions | true
  readonly default?: number | boolean | string | null
  readonly compact?: false
  readonly element?: AnyField
  readonly fields?: Fields
}

/** The fields of a message or struct, in wire order. */
export type Fields = { readonly [name: string]: AnyField }

/** A scalar field. `value` is a phantom property that exists only for type inference. */
interface ScalarField<Value> extends AnyField {
  readonly type: ScalarType
  readonly value?: Value
}

/** A field of record batches. Decodes to a slice of the frame, and encodes from any `RecordsSource`. */
interface RecordsField<Null> extends AnyField {
  readonly type: 'records'
  readonly value?: Null
}

/** An array field. The phantom property `value` carries the element type and the nullability. */
interface ArrayField<Element, Null> extends AnyField {
  readonly type: 'array'
  readonly value?: [Element, Null]
}

/** A nested struct field. */
interface StructField<Members, Null> extends AnyField {
  readonly type: 'struct'
  readonly value?: [Members, Null]
}

/**
 * The field types of Kafka message schemas. Never imported directly, but exported because the inferred type
 * of every message refers to them.
 */
export type { ArrayField, RecordsField, ScalarField, StructField }

type FieldValue<F, Records> = F extends {
  readonly type: 'array'
  readonly value?: [infer Element, infer Null]
}
  ? ElementValue<Element, Records>[] | Null
  : F extends { readonly type: 'struct'; readonly value?: [infer Members, infer Null] }
    ? FieldValues<Members, Records> | Null
    : F extends { readonly type: 'records'; readonly value?: infer Null }
      ? Records | Null
      : F extends { readonly value?: infer Value }
        ? Value
        : never

type ElementValue<Element, Records> =
  Element extends ScalarField<infer Value> ? Value : FieldValues<Element, Records>

type FieldValues<Members, Records> = { [Name in keyof Members]: FieldValue<Members[Name], Records> }

/**
 * The schema of a Kafka message. For requests and responses, `key` is the API key. For the key and value of a
 * coordinator record, it is the int16 record type that prefixes the record's key (KIP-915).
 */
export interface Message<Members extends Fields = Fields> {
  readonly kind: 'request' | 'response' | 'header' | 'data' | 'record-key' | 'record-value'
  readonly name: string
  readonly key?: number
  readonly versions: Versions
  readonly flexible: Versions | 'none'
  readonly fields: Members
}

/** The TypeScript type of a message with schema `M`. `Records` is the type of its record batch fields. */
export type Infer<M, Records extends RecordsSource = RecordsSource> =
  M extends Message<infer Members> ? FieldValues<Members, Records> : never

/** Declares a message schema. Returns `definition` unchanged, with its field types inferred. */
export function message<const Members extends Fields>(definition: Message<Members>): Message<Members> {
  return definition
}

/** Declares the response to `request`, which has the same API name, key and versions. */
export function responseTo<const Members extends Fields>(
  request: Message,
  fields: Members,
): Message<Members> {
  return { ...request, kind: 'response', fields }
}

export function bool(options: BooleanOptions = {}): ScalarField<boolean> {
  return { type: 'bool', ...options }
}

function numberField(type: ScalarType) {
  return (options: NumberOptions = {}): ScalarField<number> => ({ type, ...options })
}

export const int8 = numberField('int8')
export const int16 = numberField('int16')
export const uint16 = numberField('uint16')
export const int32 = numberField('int32')
/** Declares an int64 field, represented as a number that is exact within ±2^53 (see base/bytes.ts). */
export const int64 = numberField('int64')
export const float64 = numberField('float64')

export function uuid(options: FieldOptions = {}): ScalarField<Uuid> {
  return { type: 'uuid', ...options }
}

export function string<const O extends StringOptions = object>(options?: O): ScalarField<string | NullOf<O>> {
  return { type: 'string', ...options }
}

/** Declares an opaque bytes field, which decodes to a slice of the frame. */
export function bytes<const O extends NullableOptions = object>(
  options?: O,
): ScalarField<Buffer | NullOf<O>> {
  return { type: 'bytes', ...options }
}

export function records<const O extends NullableOptions = object>(options?: O): RecordsField<NullOf<O>> {
  return { type: 'records', ...options }
}

/**
 * Declares an array: `array().of(int32())` or `array({ versions: '4+' }).of({ … the fields of one element …
 * })`.
 */
export function array<const O extends NullableOptions = object>(options?: O): ArrayBuilder<NullOf<O>> {
  return { of: (element) => ({ type: 'array', ...options, element: asField(element) }) }
}

interface ArrayBuilder<Null> {
  of<const Element extends AnyField | Fields>(element: Element): ArrayField<Element, Null>
}

/** Declares a struct: `struct({ tag: 1 }).of({ … })`. */
export function struct<const O extends NullableOptions = object>(options?: O): StructBuilder<NullOf<O>> {
  return { of: (fields) => ({ type: 'struct', ...options, fields }) }
}

interface StructBuilder<Null> {
  of<const Members extends Fields>(fields: Members): StructField<Members, Null>
}

function asField(element: AnyField | Fields): AnyField {
  return isField(element) ? element : { type: 'struct', fields: element }
}

function isField(element: AnyField | Fields): element is AnyField {
  return typeof element.type === 'string'
}
