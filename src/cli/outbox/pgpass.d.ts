declare module 'pgpass/lib/helper.js' {
  type Connection = { host: string; port: number; database: string | undefined; user: string | undefined }
  type Entry = { readonly password: string }
  const pgpass: {
    /** Returns the path in PGPASSFILE, or that of ~/.pgpass. */
    getFileName(): string
    /** Returns false, and prints a warning, if other users can access the file. */
    usePgPass(stats: import('node:fs').Stats, path: string): boolean
    parseLine(line: string): Entry | null
    match(connection: Connection, entry: Entry): boolean
  }
  export default pgpass
}
