// Prints the story of ../record.py in one form: main FORM WAY.
package main

import (
	"log"
	"log/slog"
	"math"
	"os"
	"strings"
)

func asFields(logger *slog.Logger) {
	var none *uint64
	logger.Info("read the disk", "raft", "started", "term", 0, "vote", nil, "applied", none, "last_index", 0)
	logger.Info("new role", "raft", "follower", "term", 0)
	logger.Info("", "raft", "voted", "term", 1, "candidate", "node-2", "synced", false)
	logger.Info("won, and term=7 is only a word", "term", 1, "raft", "leader",
		"by", []string{"node-1", "node-2"}, "voters", []string{"node-1", "node-2", "node-3"})
	logger.Info("", "raft", "committed", "index", 0, "term", 1, "by", []int{1, 2}, "voters", []int{1, 2, 3})
	logger.Info(`it's "done"`, "raft", "applied", "index", 0, "hash", uint64(math.MaxUint64), "state", "12e4")
	logger.Info("", "raft", "snapshot", "index", "0", "state", "007", "group", "a b")
}

func asMessage(logger *slog.Logger) {
	story, err := os.ReadFile("story.jsonl")
	if err != nil {
		log.Fatal(err)
	}
	for line := range strings.Lines(string(story)) {
		logger.Info(strings.TrimSpace(line))
	}
}

func main() {
	form, hasGroups := strings.CutSuffix(os.Args[1], "-groups")
	log.SetOutput(os.Stdout)
	logger := map[string]*slog.Logger{
		"default": slog.Default(),
		"text":    slog.New(slog.NewTextHandler(os.Stdout, nil)),
		"json":    slog.New(slog.NewJSONHandler(os.Stdout, nil)),
	}[form]
	if hasGroups {
		// Outside the groups are fields with the names of an event's, and other values.
		logger = logger.With("term", 99).WithGroup("store").With("index", 98).WithGroup("event")
	}
	if os.Args[2] == "fields" {
		asFields(logger)
	} else {
		asMessage(logger)
	}
}
