import { defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import { enumOf, exactObject, object, string } from '../../../endpoint/json-schemas.ts'
import { THROTTLE_DOMAIN } from '../rules/key-partitioning.ts'
import { copyDefinitions } from '../worker/definition-copier.ts'
import { isPartitionedByKey, type Port } from './domain-requests.ts'
import { failOnError, unwrap } from './problems.ts'
import { LIMIT_NAME_PARAMETER } from './schemas.ts'

const PARTITION_BY = enumOf(
  ['domain', 'key'],
  'With `domain`, the default, one partition evaluates all checks of the domain. With `key`, the keys are spread over all partitions, and one check cannot use different keys.',
)
const SETTINGS_SCHEMA = exactObject('LimitDomainSettings', {
  description: 'The settings of a rate limit domain.',
  properties: { partition_by: PARTITION_BY },
})
const DOMAIN_SCHEMA = object('LimitDomain', {
  description: 'A rate limit domain (namespace).',
  properties: { domain: string('The name of the domain.'), partition_by: PARTITION_BY },
})

const access = resourceAccess('limit', 'domain', {
  parameters: {
    domain: { ...LIMIT_NAME_PARAMETER.name, description: 'The domain (namespace) of rate limits.' },
  },
})

const getLimitDomain = defineRoute('GET', '/v1/limit-domains/:domain', {
  ...access('describe'),
  responseSchemas: { 200: DOMAIN_SCHEMA },
  async handle({ parameters: { domain } }, port: Port) {
    const isByKey = domain === THROTTLE_DOMAIN || (await isPartitionedByKey(port, domain))
    return jsonResponse(200, { domain, partition_by: isByKey ? 'key' : 'domain' } as const)
  },
})

const putLimitDomain = defineRoute('PUT', '/v1/limit-domains/:domain', {
  ...access('alter'),
  body: SETTINGS_SCHEMA,
  responseSchemas: { 200: DOMAIN_SCHEMA },
  async handle(request, port: Port) {
    const { domain } = request.parameters
    const isByKey = request.body.partition_by === 'key'
    const copied = isByKey ? 0 : await copyDefinitions(port, domain)
    if (typeof copied !== 'number') failOnError(unwrap(copied))
    const command = { kind: 'partition', domain, isByKey, copiedRevision: copied as number } as const
    failOnError(unwrap(await port.submit(domain, command, request)))
    return jsonResponse(200, { domain, ...request.body })
  },
})

/** The routes that read and change how a domain is partitioned, by operation ID. */
export const DOMAIN_ROUTES = { getLimitDomain, putLimitDomain }
