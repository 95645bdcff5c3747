import type { MirrorSource } from '../../model/broker/link.ts'

/** The read-only topic configs that store a `MirrorSource`, by field. */
const CONFIG_NAMES = {
  link: 'mirror.link',
  topic: 'mirror.source.topic',
  topicId: 'mirror.source.topic.id',
  phase: 'mirror.phase',
} as const satisfies Record<keyof MirrorSource, string>

const FIELDS = Object.keys(CONFIG_NAMES) as (keyof MirrorSource)[]

export const MIRROR_CONFIG_NAMES: readonly string[] = Object.values(CONFIG_NAMES)

/** Returns the source of a mirror topic, or null if these are the configs of an ordinary topic. */
export function mirrorOf(configs: ReadonlyMap<string, string>): MirrorSource | null {
  const link = configs.get(CONFIG_NAMES.link)
  if (link === undefined) return null
  return {
    link,
    topic: configs.get(CONFIG_NAMES.topic)!,
    topicId: configs.get(CONFIG_NAMES.topicId)!,
    phase: configs.get(CONFIG_NAMES.phase) as MirrorSource['phase'],
  }
}

/** Returns the topic configs that store `mirror`. */
export function mirrorConfigsOf(mirror: MirrorSource): (readonly [name: string, value: string])[] {
  return FIELDS.map((field) => [CONFIG_NAMES[field], mirror[field]])
}

export function isSameMirror(a: MirrorSource | null, b: MirrorSource | null): boolean {
  return FIELDS.every((field) => a?.[field] === b?.[field])
}

/** Returns the message of the POLICY_VIOLATION error for a client that tries to change a mirror topic. */
export function mirrorReadOnlyMessage({ link }: MirrorSource): string {
  return `the topic is a read-only mirror of link ${link}: use the source cluster, or run 'millrace link promote ${link}' first`
}
