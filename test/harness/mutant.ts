/** Replaces every occurrence of `find` in a compiled file. There must be at least one. */
export interface Edit {
  readonly file: string
  readonly find: string
  readonly replace: string
}

/** A deliberate bug for mutation testing, which a harness must detect. */
export interface Mutant {
  readonly name: string
  readonly edits: readonly Edit[]
}

export const edit = (file: string, find: string, replace: string): Edit => ({ file, find, replace })
