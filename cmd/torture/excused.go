package main

// excused are the sites without which no crash leaves anything wrong, with the reason. Each
// is true of the site alone: where a later sync makes up for one, that one must stay. They
// are left out like all others, and the run fails if a test notices.
var excused = map[string]string{
	"log.Log.claim writeManifest > SyncDir":      "the checkpoint's follows before anything is removed",
	"log.Log.claim WriteFile > SyncDir":          "the header's follows before Open returns",
	"log.Log.markLost WriteFile > Sync":          "the file is empty",
	"log.Log.markLost WriteFile > SyncDir":       "the manifest's follows before header or frames change",
	"log.Log.removeTrimmed listLocked > SyncDir": "the old manifest differs only in naming files that are gone",
	"log.finishSwitch writeManifest#2 > SyncDir": "another follows; until then Open does the switch again",
	"segment.Writer.Seal writeHeader > SyncDir":  "the next segment's follows before a manifest lists that",
	"segment.Writer.keepTorn CopyFile > SyncDir": "the header's follows before the frames are cut",
}

// systemCalls are the syncs of the real file system, in whose place the crashing one
// stands. See vfs.TestSyncsReachTheKernel and make strace-proof.
var systemCalls = []string{"vfs.syncData Fdatasync", "vfs.syncData Sync", "vfs.syncDir Sync", "vfs.osVolume.Sync Syncfs"}
