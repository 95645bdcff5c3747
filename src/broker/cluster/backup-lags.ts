import { setNewest } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { type Stopwatch, startStopwatch } from '../../base/stopwatch.ts'
import type { BackupReport, RepositoryLag } from '../../model/broker/cluster-snapshot.ts'

const SNAPSHOTS_MAX = 64
const REPOSITORIES_MAX = 16

/**
 * Tracks how much a failover to each backup repository would lose (ADR 111). A broker measures from its own pause for
 * the snapshot, so no other clock and no delayed request can make the figure too small. Nothing is stored.
 */
export class BackupLags {
  readonly #environment: Environment
  readonly #snapshots = new Map<string, Stopwatch>()
  readonly #repositories = new Map<string, Stopwatch | null>()

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Call it before the snapshot reads any offset. */
  onSnapshot(id: string): void {
    setNewest(this.#snapshots, id, startStopwatch(this.#environment), SNAPSHOTS_MAX)
  }

  /** A partial backup, or a snapshot that this broker has missed, leaves the earlier backup as the bound. */
  onBackup({ repository, snapshotId }: Pick<BackupReport, 'repository' | 'snapshotId'>): void {
    const age = this.#snapshots.get(snapshotId ?? '') ?? this.#repositories.get(repository) ?? null
    setNewest(this.#repositories, repository, age, REPOSITORIES_MAX)
  }

  list(): RepositoryLag[] {
    return [...this.#repositories.keys()]
      .sort()
      .map((repository) => ({ repository, lagMs: this.#repositories.get(repository)?.() ?? null }))
  }
}
