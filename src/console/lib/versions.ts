/** A stored definition, such as a webhook or schedule, with the ETag of the response that returned it. */
export interface Saved<Definition> {
  readonly definition: Definition
  readonly version: string
}

/** Adds the ETag to the data of a response. */
export function withVersion<Definition>({ data, response }: { data: Definition; response: Response }): {
  data: Saved<Definition>
} {
  return { data: { definition: data, version: response.headers.get('etag')! } }
}

/** Returns the header that keeps a PUT from overwriting a definition that the user has not seen. */
export function precondition(saved: { readonly version: string | null } | undefined) {
  return saved?.version ? { 'If-Match': saved.version } : { 'If-None-Match': '*' }
}

export const CHANGED_MESSAGE =
  'This item was changed or deleted after you opened the dialog. Cancel, review it, and try again.'

/**
 * Replaces `precondition` for a setting that has no ETag. Throws unless the value that was just read is one of
 * `expected`: the value that the dialog showed, or the new one, which a retry finds.
 */
export function requireUnchanged<Value>(current: Value, ...expected: Value[]): void {
  if (!expected.some((value) => JSON.stringify(value) === JSON.stringify(current)))
    throw new Error(CHANGED_MESSAGE)
}
