/**
 * The category of a `millrace log check` finding.
 * - `damaged`: durable data is missing or corrupt.
 * - `torn`: a write is incomplete, and none of it was acknowledged.
 * - `stale`: a derived file is unusable, but can be rebuilt from the log.
 * - `note`: informational only.
 */
export type FindingKind = 'damaged' | 'torn' | 'stale' | 'note'

/**
 * A file repair that loses no acknowledged data.
 * - `truncate`: truncates the file at `position`, and saves the removed bytes to a separate file.
 * - `quarantine`: renames the file so that the broker ignores it.
 * - `rebuild-indexes`: rebuilds the segment's offset and time indexes up to `position`.
 * - `remove`: deletes the file.
 */
export type RepairAction =
  | {
      readonly action: 'truncate'
      readonly path: string
      readonly position: number
      readonly byteLength: number
    }
  | { readonly action: 'quarantine'; readonly path: string }
  | { readonly action: 'rebuild-indexes'; readonly path: string; readonly position: number }
  | { readonly action: 'remove'; readonly path: string }

/** An issue that `millrace log check` found in a file, with the repairs that would fix it. */
export interface Finding {
  readonly kind: FindingKind
  readonly path: string
  /** The byte position of the issue in the file, or null if it has none. */
  readonly position: number | null
  readonly message: string
  readonly repairs: readonly RepairAction[]
}

/**
 * The maximum number of issues that a log check reports per file. Further issues are omitted, unless they
 * have a repair.
 */
const FINDINGS_PER_FILE_MAX = 20
const OMITTED_MESSAGE = 'further findings for this file are omitted'

/** Collects the findings of an offline log check, and limits how many are reported per file. */
export class FindingCollector {
  readonly list: Finding[] = []
  readonly #counts = new Map<string, number>()

  add(
    kind: FindingKind,
    path: string,
    message: string,
    { position = null, repairs = [] }: Partial<Pick<Finding, 'position' | 'repairs'>> = {},
  ): void {
    const count = (this.#counts.get(path) ?? 0) + 1
    this.#counts.set(path, count)
    if (count <= FINDINGS_PER_FILE_MAX || repairs.length > 0)
      this.list.push({ kind, path, message, position, repairs })
    else if (count === FINDINGS_PER_FILE_MAX + 1)
      this.list.push({ kind, path, message: OMITTED_MESSAGE, position: null, repairs })
  }
}
