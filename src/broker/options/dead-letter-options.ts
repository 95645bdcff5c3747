import { boolean, string } from '../../base/options.ts'

/** The topic config that allows share groups to use a topic as their dead-letter topic (KIP-1191). */
export const DEAD_LETTER_TOPIC_CONFIG = 'errors.deadletterqueue.group.enable'

/** The group config that names the dead-letter topic of a share group. */
export const DEAD_LETTER_NAME_CONFIG = 'errors.deadletterqueue.topic.name'

/** The hidden group config that stores, as JSON, the client that last set the dead-letter configs (ADR 45). */
export const DEAD_LETTER_OWNER_CONFIG = 'errors.deadletterqueue.owner'

/** The broker options for the dead-letter topics of share groups (KIP-1191). */
export const deadLetterOptions = {
  'errors.deadletterqueue.auto.create.topics.enable': boolean(
    'false',
    'Creates the dead-letter topic of a share group if the topic does not exist.',
    { dynamic: true },
  ),
  'errors.deadletterqueue.topic.name.prefix': string(
    'dlq.',
    'Required prefix of the dead-letter topics of share groups. An empty prefix allows any name.',
    { dynamic: true },
  ),
}

/** Returns whether share groups may write dead letters to the topic that has these config overrides. */
export function acceptsDeadLetters(overrides: ReadonlyMap<string, string>): boolean {
  return overrides.get(DEAD_LETTER_TOPIC_CONFIG)?.trim().toLowerCase() === 'true'
}

/** Returns whether a group config controls dead letters. The client that sets one becomes their owner. */
export function isDeadLetterConfig(name: string): boolean {
  return name.startsWith('errors.deadletterqueue.')
}
