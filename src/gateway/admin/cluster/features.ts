import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import { arrayOf, nonNegativeInteger, object, string } from '../../../endpoint/json-schemas.ts'
import { describeBrokers } from '../../../kafka-client/admin/cluster-admin.ts'
import {
  describeFeatureState,
  describeFeatures,
  finalizeFeatures,
} from '../../../kafka-client/admin/feature-admin.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { AdminContext } from '../admin-route.ts'
import { onCluster } from './schemas.ts'

const FEATURE = object('Feature', {
  properties: {
    name: string('The feature name.'),
    level: nonNegativeInteger('The finalized level.'),
    supported_level: nonNegativeInteger('The highest level that all responding brokers support.'),
    status: string('`finalized`, or a description of the progress of the rolling upgrade.'),
  },
})

const RETURNS_FEATURES = {
  example: {
    response: {
      features: [{ name: 'transaction.version', level: 2, supported_level: 2, status: 'finalized' }],
    },
  },
  responseSchemas: {
    200: object('Features', {
      description: 'The feature levels of the cluster.',
      properties: { features: arrayOf(FEATURE, 'The features, sorted by name.') },
    }),
  },
} as const

const listFeatures = defineRoute('GET', '/v1/cluster/features', {
  summary: 'List feature levels',
  description: 'Returns the finalized and supported level of each feature (KIP-584).',
  ...RETURNS_FEATURES,
  requires: 'authentication',
  handle: (_, { cluster }: AdminContext) => respond(cluster, describeFeatures),
})

const upgradeFeatures = defineRoute('POST', '/v1/cluster/features/upgrade', {
  summary: 'Finalize feature levels',
  description:
    'Finalizes the highest levels that all brokers support, after a rolling upgrade. You cannot downgrade afterwards.',
  ...RETURNS_FEATURES,
  ...onCluster('alter'),
  handle: (_, { cluster }: AdminContext) => respond(cluster, finalizeFeatures),
})

export const FEATURE_ROUTES = { listFeatures, upgradeFeatures }

async function respond(cluster: Cluster, operation: typeof describeFeatures) {
  const features = await operation(cluster, (await describeBrokers(cluster)).brokers)
  return jsonResponse(200, {
    features: features.map((each) => ({
      name: each.feature,
      level: each.level,
      supported_level: each.supportedLevel,
      status: describeFeatureState(each),
    })),
  })
}
