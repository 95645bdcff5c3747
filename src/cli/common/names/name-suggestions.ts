import { nearestNames } from '../../../base/options.ts'
import { listGroups } from '../../../kafka-client/admin/group-admin.ts'
import { listTopics } from '../../../kafka-client/admin/topic-admin.ts'
import { listTransactions } from '../../../kafka-client/admin/transaction-admin.ts'
import { describeUsers } from '../../../kafka-client/admin/user-admin.ts'
import { ClientError, type ErrorSubject, KafkaError } from '../../../kafka-client/client-error.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import { NOT_FOUND_ERRORS } from '../cli-error.ts'

/**
 * Returns a hint such as `did you mean orders or borders?` from the names in the cluster, or null if no name
 * is similar.
 */
export async function suggestNames(cluster: Cluster, subject: ErrorSubject): Promise<string | null> {
  try {
    const suggestions = nearestNames(subject.name, await listExistingNames(cluster, subject))
    return suggestions.length === 0 ? null : `did you mean ${suggestions.join(' or ')}?`
  } catch (error) {
    // The hint is optional. The original error is reported without it.
    if (error instanceof ClientError) return null
    throw error
  }
}

/** Adds a "did you mean" hint to a Kafka "not found" error. Returns other errors unchanged. */
export async function withNameSuggestions(cluster: Cluster, error: unknown): Promise<unknown> {
  if (!(error instanceof KafkaError) || !NOT_FOUND_ERRORS.has(error.name) || error.subject === null)
    return error
  const suggestion = await suggestNames(cluster, error.subject)
  return suggestion === null ? error : error.withHint(suggestion)
}

async function listExistingNames(cluster: Cluster, { kind, name }: ErrorSubject): Promise<string[]> {
  switch (kind) {
    case 'topic':
      return (await listTopics(cluster))
        .filter((topic) => !topic.internal || name.startsWith('_'))
        .map((topic) => topic.name)
    case 'group':
      return (await listGroups(cluster)).map(({ groupId }) => groupId)
    case 'transaction':
      return (await listTransactions(cluster)).map(({ transactionalId }) => transactionalId)
    case 'user':
      return (await describeUsers(cluster, null)).map((user) => user.name)
    case 'broker':
      return []
  }
}
