import type { Handler, RequestContext } from '../../../src/broker/net/handler.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'
import {
  API_TABLE,
  type Api,
  type ApiName,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  type IncomingResponseOf,
  type OutgoingRequestOf,
  type ResponseOf,
  readRequestHeader,
} from '../../../src/protocol/api.ts'
import { Reader } from '../../../src/protocol/reader.ts'
import type { EncodedFrame } from '../../../src/protocol/writer.ts'

/** Calls a handler, encoding and decoding both request and response in the given API version. */
export async function throughCodecs<Name extends ApiName>(
  handler: Handler<Name>,
  name: Name,
  apiVersion: number,
  request: OutgoingRequestOf<Name>,
  connection: Partial<RequestContext['connection']> = {},
  clientId: string | null = 'test',
  mayWait: () => boolean = () => true,
): Promise<IncomingResponseOf<Name>> {
  const api = API_TABLE[name] as unknown as Api<Name>
  const sent = frameOf(encodeRequest(api, apiVersion, 1, clientId, request))
  const header = readRequestHeader(new Reader(sent))
  const received = api.readRequest(new Reader(sent, header.bodyStart), apiVersion)
  const context: RequestContext = {
    apiVersion,
    clientId: header.clientId,
    connection: Object.assign(connection, {
      principal: connection.principal ?? ANONYMOUS,
    }) as RequestContext['connection'],
    muteAfterResponse() {},
    tryPark: mayWait,
    keepFrame() {},
  }
  const response = (await handler(received, context)) as ResponseOf<Name>
  return decodeResponse(api, apiVersion, 1, frameOf(encodeResponse(api, apiVersion, 1, response)))
}

/** Returns all supported versions of an API. */
export function versionsOf(name: ApiName): number[] {
  const { versionMin, versionMax } = API_TABLE[name]
  return Array.from({ length: versionMax - versionMin + 1 }, (_, index) => versionMin + index)
}

/** The frame without its size. */
function frameOf(frame: EncodedFrame): Buffer {
  const bytes = Buffer.concat(frame.pieces.filter((piece) => Buffer.isBuffer(piece)))
  return bytes.subarray(4)
}
