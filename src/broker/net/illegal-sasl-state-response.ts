import {
  type Api,
  type ApiName,
  apiOfKey,
  encodeResponse,
  type ResponseOf,
  readRequestHeader,
} from '../../protocol/api.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  defaultMetadataResponse,
  defaultMetadataResponseTopic,
  readMetadataRequest,
} from '../../protocol/generated/index.ts'
import { MalformedError, Reader } from '../../protocol/reader.ts'
import { type EncodedFrame, UnwritableError } from '../../protocol/writer.ts'

/** The maximum number of topics decoded from an unauthenticated client's Metadata request. */
const TOPICS_MAX = 100

/**
 * Encodes an ILLEGAL_SASL_STATE response to a request that arrives during SASL authentication, as Kafka does.
 * Returns null if the request is invalid or its response version has no field for the error.
 */
export function illegalSaslStateResponse(frame: Buffer): EncodedFrame | null {
  try {
    const reader = new Reader(frame)
    const { apiKey, apiVersion, correlationId } = readRequestHeader(reader)
    const api = apiOfKey(apiKey)
    if (api === undefined || apiVersion < api.versionMin || apiVersion > api.versionMax) return null
    const response = api.name === 'Metadata' ? metadataErrorResponse(reader, apiVersion) : errorResponse(api)
    const encoded = encodeResponse(api, apiVersion, correlationId, response)
    return encoded.errorCodes.length === 0 ? null : encoded
  } catch (error) {
    if (error instanceof MalformedError || error instanceof UnwritableError) return null
    throw error
  }
}

function errorResponse(api: Api): ResponseOf<ApiName> {
  const response = api.defaultResponse()
  return 'errorCode' in response ? { ...response, errorCode: ERROR_CODES.ILLEGAL_SASL_STATE } : response
}

/**
 * Returns a Metadata response with the error on each topic. Metadata is the most common request, and most of
 * its versions have no top-level error code.
 */
function metadataErrorResponse(reader: Reader, version: number): ResponseOf<'Metadata'> {
  reader.elementsLeft = TOPICS_MAX
  const { topics } = readMetadataRequest(reader, version)
  const errorCode = ERROR_CODES.ILLEGAL_SASL_STATE
  return {
    ...defaultMetadataResponse(),
    topics: (topics ?? []).map(({ name, topicId }) => ({
      ...defaultMetadataResponseTopic(),
      name,
      topicId,
      errorCode,
    })),
  }
}
