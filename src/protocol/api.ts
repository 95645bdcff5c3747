import { precondition } from '../base/assert.ts'
import { APIS } from './generated/apis.ts'
import { MalformedError, Reader } from './reader.ts'
import { type EncodedFrame, Writer } from './writer.ts'

/** The name of any API that Kafka 4.3 serves on its broker listener, or of a private API. */
export type ApiName = keyof typeof APIS

/** A request as decoded by the broker. Bytes and records fields are slices of the frame. */
export type RequestOf<Name extends ApiName> = ReturnType<(typeof APIS)[Name]['readRequest']>

/** A response as encoded by the broker. Records fields may be any `RecordsSource`. */
export type ResponseOf<Name extends ApiName> = Parameters<(typeof APIS)[Name]['writeResponse']>[2]

/** A request as encoded by a client. */
export type OutgoingRequestOf<Name extends ApiName> = Parameters<(typeof APIS)[Name]['writeRequest']>[2]

/** A response as decoded by a client. Records fields are slices of the frame. */
export type IncomingResponseOf<Name extends ApiName> = ReturnType<(typeof APIS)[Name]['readResponse']>

/**
 * The key, version range and codecs of one Kafka API. `flexibleFrom` is the first version with tagged fields,
 * or Infinity if no version has them.
 */
export interface Api<Name extends ApiName = ApiName> {
  readonly name: Name
  readonly key: number
  readonly versionMin: number
  readonly versionMax: number
  readonly flexibleFrom: number
  readonly readRequest: (reader: Reader, version: number) => RequestOf<Name>
  readonly writeRequest: (writer: Writer, version: number, request: OutgoingRequestOf<Name>) => void
  readonly readResponse: (reader: Reader, version: number) => IncomingResponseOf<Name>
  readonly writeResponse: (writer: Writer, version: number, response: ResponseOf<Name>) => void
  /** Returns a new request in which every field has its schema default. */
  readonly defaultRequest: () => OutgoingRequestOf<Name>
  readonly defaultResponse: () => ResponseOf<Name>
}

/** All Kafka APIs by name. For example, `API_TABLE.Fetch.key` is 1. */
export const API_TABLE: { readonly [Name in ApiName]: Api<Name> } = APIS

/** The names of all Kafka APIs, sorted by API key. */
export const API_NAMES = Object.keys(APIS) as readonly ApiName[]

const apisByKey: (Api | undefined)[] = []
for (const name of API_NAMES) apisByKey[APIS[name].key] = APIS[name] as Api

/**
 * Returns the API with this key, even if this broker does not serve it. Returns undefined if Kafka's broker
 * listener has no such key.
 */
export function apiOfKey(key: number): Api | undefined {
  return apisByKey[key]
}

/** An entry of an ApiVersions response. */
export interface AdvertisedApi {
  readonly apiKey: number
  readonly minVersion: number
  readonly maxVersion: number
}

/**
 * Produce is served from version 3 but advertised from version 0, because old librdkafka versions infer
 * compression support from the range (KAFKA-18659).
 */
const PRODUCE_ADVERTISED_MIN = 0

/** Millrace's own APIs start at this key, far above Kafka's. A much higher one would make the tables by key sparse. */
const PRIVATE_KEY_MIN = 1_000

/** Returns whether only Millrace has an API. Ordinary clients never see such an API (ADR 110). */
export function isPrivateApi(name: ApiName): boolean {
  return APIS[name].key >= PRIVATE_KEY_MIN
}

/** The entries that Millrace's own clients get in their ApiVersions response, in addition to `ServedApis.advertised`. */
export const PRIVATE_APIS: readonly AdvertisedApi[] = API_NAMES.filter(isPrivateApi).map((name) => ({
  apiKey: APIS[name].key,
  minVersion: APIS[name].versionMin,
  maxVersion: APIS[name].versionMax,
}))

/** The subset of Kafka APIs that a broker serves and advertises. */
export class ServedApis {
  /** The entries of the ApiVersions response, sorted by API key. They omit the private APIs. */
  readonly advertised: readonly AdvertisedApi[]
  readonly #byKey: (Api | undefined)[] = []

  constructor(names: readonly ApiName[]) {
    for (const name of names) this.#byKey[APIS[name].key] = APIS[name] as Api
    this.advertised = this.#byKey
      .filter((api) => api !== undefined)
      .filter((api) => !isPrivateApi(api.name))
      .map((api) => ({
        apiKey: api.key,
        minVersion: api.name === 'Produce' ? PRODUCE_ADVERTISED_MIN : api.versionMin,
        maxVersion: api.versionMax,
      }))
  }

  /**
   * Returns the API, or undefined if this broker does not serve the key or version. The caller then closes
   * the connection (A8).
   */
  find(key: number, version: number): Api | undefined {
    const api = this.#byKey[key]
    return api !== undefined && version >= api.versionMin && version <= api.versionMax ? api : undefined
  }

  has(key: number): boolean {
    return this.#byKey[key] !== undefined
  }
}

/** Returns the request header version: 2 (with tagged fields) for a flexible API version, otherwise 1. */
export function requestHeaderVersion(api: Api, version: number): 1 | 2 {
  return version >= api.flexibleFrom ? 2 : 1
}

/**
 * Returns the response header version: 1 (with tagged fields) for a flexible API version, otherwise 0.
 * ApiVersions always uses 0, so that any client can parse the response.
 */
export function responseHeaderVersion(api: Api, version: number): 0 | 1 {
  return version >= api.flexibleFrom && api.name !== 'ApiVersions' ? 1 : 0
}

/** A decoded Kafka request header. */
export interface RequestHeader {
  readonly apiKey: number
  readonly apiVersion: number
  readonly correlationId: number
  readonly clientId: string | null
  /** Position of the request body in the frame. Meaningless if the API or version is unknown. */
  readonly bodyStart: number
}

/**
 * Reads the header of a request frame (without its size prefix) and leaves the reader at the body. The client
 * ID has an int16 length even in header version 2. An unknown API key is read with header version 1.
 * @throws MalformedError
 */
export function readRequestHeader(reader: Reader): RequestHeader {
  const apiKey = reader.int16()
  const apiVersion = reader.int16()
  const correlationId = reader.int32()
  const clientId = reader.nullableString(false)
  const api = apisByKey[apiKey]
  if (api !== undefined && apiVersion >= api.flexibleFrom) reader.skipTags()
  return { apiKey, apiVersion, correlationId, clientId, bodyStart: reader.position }
}

/**
 * Reads a response header, leaves the reader at the body and returns the correlation ID.
 * @throws MalformedError
 */
export function readResponseHeader(reader: Reader, api: Api, version: number): number {
  const correlationId = reader.int32()
  if (responseHeaderVersion(api, version) === 1) reader.skipTags()
  return correlationId
}

/**
 * Encodes a complete request frame, including the size prefix.
 * @throws UnwritableError if a field is set that `version` does not support
 */
export function encodeRequest<Name extends ApiName>(
  api: Api<Name>,
  version: number,
  correlationId: number,
  clientId: string | null,
  request: OutgoingRequestOf<Name>,
): EncodedFrame {
  precondition(
    version >= api.versionMin && version <= api.versionMax,
    `${api.name} has no version ${version}`,
  )
  const writer = new Writer()
  writer.beginFrame()
  writer.int16(api.key)
  writer.int16(version)
  writer.int32(correlationId)
  writer.string(clientId, false)
  if (requestHeaderVersion(api as Api, version) === 2) writer.unsignedVarint(0)
  api.writeRequest(writer, version, request)
  return writer.finishFrame()
}

/**
 * Encodes a complete response frame, including the size prefix. Only small record Buffers are copied; other
 * records must stay valid until the frame is sent.
 * @throws UnwritableError if a field is set that `version` does not support
 */
export function encodeResponse<Name extends ApiName>(
  api: Api<Name>,
  version: number,
  correlationId: number,
  response: ResponseOf<Name>,
): EncodedFrame {
  precondition(
    version >= api.versionMin && version <= api.versionMax,
    `${api.name} has no version ${version}`,
  )
  const writer = new Writer()
  writer.beginFrame()
  writer.int32(correlationId)
  if (version >= api.flexibleFrom && api.name !== 'ApiVersions') writer.unsignedVarint(0)
  api.writeResponse(writer, version, response)
  return writer.finishFrame()
}

/**
 * Decodes a response frame (without its size prefix). Pass a `reader` of the frame to set its budgets.
 * @throws MalformedError if the frame is invalid or has a different correlation ID
 */
export function decodeResponse<Name extends ApiName>(
  api: Api<Name>,
  version: number,
  correlationId: number,
  frame: Buffer,
  reader = new Reader(frame),
): IncomingResponseOf<Name> {
  const receivedId = readResponseHeader(reader, api as Api, version)
  if (receivedId !== correlationId) {
    throw new MalformedError(`the response has correlation id ${receivedId}, expected ${correlationId}`)
  }
  return api.readResponse(reader, version)
}
