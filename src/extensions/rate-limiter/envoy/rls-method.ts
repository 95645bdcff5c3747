import type { GrpcMethod } from '../../../base/grpc-method.ts'
import type { LocalLimits } from '../local/local-limits.ts'
import { RlsCheck } from './rls-check.ts'
import { readRlsRequest, rlsResponse } from './rls-messages.ts'

/** The method of Envoy's rate limit service, version 3. */
export function rlsMethod(limits: LocalLimits): GrpcMethod {
  const check = new RlsCheck(limits)
  return {
    path: '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit',
    needs(message) {
      const request = readRlsRequest(message)
      return request === null ? [] : [{ operation: 'write', type: 'limit', name: request.domain }]
    },
    async handle(message) {
      const request = readRlsRequest(message)
      if (request === null) return 'the gRPC message is not a valid Envoy RateLimitRequest'
      const statuses = await check.ask(request, null)
      return typeof statuses === 'string' ? statuses : rlsResponse(statuses)
    },
  }
}
