import type { GrpcMethod } from '../../api/grpc-method.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import { RlsHandler } from './rls-handler.ts'
import { decodeRlsRequest, encodeRlsResponse } from './rls-messages.ts'

/** Returns the gRPC method ShouldRateLimit of Envoy's rate limit service (RLS), version 3. */
export function rlsGrpcMethod(limits: LimitChecker): GrpcMethod {
  const handler = new RlsHandler(limits)
  return {
    path: '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit',
    requires(message) {
      const request = decodeRlsRequest(message)
      return request === null ? [] : [{ operation: 'write', type: 'limit', name: request.domain }]
    },
    async handle(message) {
      const request = decodeRlsRequest(message)
      if (request === null) return 'the gRPC message is not a valid Envoy RateLimitRequest'
      const statuses = await handler.shouldRateLimit(request, null)
      return typeof statuses === 'string' ? statuses : encodeRlsResponse(statuses)
    },
  }
}
