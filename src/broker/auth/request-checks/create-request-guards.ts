import { API_TABLE, type Api, type ApiName } from '../../../protocol/api.ts'
import type { GuardsFor } from '../../net/handler.ts'
import { ADMIN_CHECKS } from './admin-checks.ts'
import { GROUP_CHECKS } from './group-checks.ts'
import { GROUP_PROTOCOL_CHECKS } from './group-protocol-checks.ts'
import { LINK_CHECKS } from './link-checks.ts'
import { DATA_CHECKS } from './produce-fetch-checks.ts'
import { REDRIVE_CHECKS } from './redrive-checks.ts'
import type { RequestCheck, RequestCheckDependencies } from './request-check.ts'
import { SECURITY_CHECKS } from './security-checks.ts'
import { TOPIC_CHECKS } from './topic-checks.ts'
import { TRANSACTION_CHECKS } from './transaction-checks.ts'

/**
 * The authorization check of each Kafka API. Serving an API that has no entry here is a compile error in
 * `createBrokerDispatcher`.
 */
const CHECKS = {
  ...DATA_CHECKS,
  ...TOPIC_CHECKS,
  ...GROUP_CHECKS,
  ...GROUP_PROTOCOL_CHECKS,
  ...TRANSACTION_CHECKS,
  ...ADMIN_CHECKS,
  ...SECURITY_CHECKS,
  ...LINK_CHECKS,
  ...REDRIVE_CHECKS,
}

/**
 * Creates a guard for every Kafka API. A guard wraps the API's handler and enforces ACLs with the provided
 * authorizer.
 */
export function createRequestGuards(dependencies: RequestCheckDependencies): GuardsFor<keyof typeof CHECKS> {
  const guards: { [Name in ApiName]?: unknown } = {}
  for (const [name, check] of Object.entries(CHECKS))
    guards[name as ApiName] = (check as RequestCheck<ApiName>)(
      dependencies,
      API_TABLE[name as ApiName] as Api,
    )
  return guards as GuardsFor<keyof typeof CHECKS>
}
