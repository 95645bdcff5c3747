import { serviceTopic } from '../../broker/metadata/internal-topics.ts'
import { linkOf } from '../../broker/metadata/links.ts'
import { keyIdOf } from '../../model/security/keyring.ts'
import type { DefinitionReader } from '../../state-machine/service/keyed-definitions.ts'
import type { ObjectStore } from '../../storage/objects/object-store.ts'
import type { BackupManifest } from '../repository/manifest.ts'
import { partitionRefKey } from '../repository/pack-file-compaction.ts'
import { BackupReader, readMetadata } from './backup-reader.ts'

/**
 * Returns the IDs of the keys that have encrypted the secrets in a backup: those of its links, and those that
 * `service` reads. The IDs are untrusted text. Throws if a log cannot be read or decoded.
 */
export async function neededSecretsKeys(
  store: ObjectStore,
  backup: BackupManifest,
  service: DefinitionReader<string>,
): Promise<string[]> {
  const metadata = await readMetadata(store, backup)
  const links = Array.from(metadata.links.keys(), (name) => linkOf(metadata, name))
  const entries = backup.partitions.filter(({ topic }) => topic === serviceTopic(service.service))
  const replays = new Map(entries.map((entry) => [partitionRefKey(entry), service.createReplay()]))
  const reader = await BackupReader.open(
    store,
    backup,
    new Map(entries.map((entry) => [entry, entry.startOffset])),
  )
  for await (const [key, batch] of reader.batches()) replays.get(key)!.apply(batch)
  const secrets = [
    ...links.flatMap((link) => [link?.tls?.key, link?.login?.password]),
    ...[...replays.values()].flatMap((replay) => [...replay.definitions()]),
  ]
  return [...new Set(secrets.flatMap((secret) => keyIdOf(secret ?? '') ?? []))]
}
