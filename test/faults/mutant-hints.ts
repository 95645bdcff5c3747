/** The mutants that each of the later trials finds. */
const MUTANTS_BY_TRIAL: Readonly<Record<string, readonly string[]>> = {
  'bits, bytes and files that change': ['what a rebuilt index can not be made of is taken for all there is'],
  'a broker whose disk misbehaves': [
    'a read that fails goes to the process',
    'records that can not be replayed fail the start',
    'offsets of neighbours are not compared',
    'the metadata image follows what was answered',
    'a topic whose files found no room stays closed',
    'what is left of a deleted topic stays',
  ],
  'what comes to one log at the same time': [
    'a start that a log is being moved to already is answered at once',
    'retention counts the segments that go after others have come and gone',
    'a checkpoint and a roll write the same snapshot side by side',
    'a log that is deleted during its checkpoint fails the directory',
    'a lack of room for a deletion fails the directory',
    'a stop does not wait for the deletion that is under way',
  ],
  'a journal that lacks room for names, and in a sync': [
    'the journal takes a lack of room in a sync for a full disk',
    'the journal does not wait for room for its names',
  ],
  'a compaction that lacks room or descriptors': [
    'what a compaction lacks fails the directory',
    'what the name of a compacted segment lacks fails the directory',
    'a swap of segments that has been decided is given up for a lack',
    'a log has gaps before the disk says that it may have some',
  ],
}

/** See `Finder.hints`. */
export const MUTANT_HINTS = Object.fromEntries(
  Object.entries(MUTANTS_BY_TRIAL).flatMap(([trial, names]) =>
    names.map((name) => [name, ['--trial', trial]]),
  ),
)
