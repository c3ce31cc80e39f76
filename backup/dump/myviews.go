package dump

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// These patterns match parts of the statements in myViews.make, which contain CREATE VIEW as a string literal.
var (
	myViewHead = regexp.MustCompile(` DEFINER=.*? SQL SECURITY \w+ VIEW (` + myQuotedName + `)`)
	myNamePath = regexp.MustCompile(`(` + myQuotedName + `)((?:\.` + myQuotedName + `)*)`)
)

// nameInLiteral decodes a quoted name within a string literal.
func nameInLiteral(text string) string {
	return unquoteName(unescapeField(strings.ReplaceAll(text, "''", "'")))
}

// viewNames returns the names of the views that c.Views creates.
func (c myCode) viewNames() (names []string) {
	for _, view := range c.Views {
		if head := myViewHead.FindStringSubmatch(view); head != nil {
			names = append(names, nameInLiteral(head[1]))
		}
	}
	return names
}

// tryViews creates the views in the copy, to prove that Swap can create them. Their definers have no
// privileges on the copy, so they are omitted.
func (l *myLoading) tryViews(ctx context.Context) error {
	var views []statement
	for _, move := range l.Moves {
		for _, view := range move.Restored.Views {
			views = append(views, statement{move.Loaded, myViewHead.ReplaceAllString(view, " VIEW $1")})
		}
	}
	// A view that spans databases names the live ones, which may lack its tables. It gets a second attempt.
	failed, _ := runAll(ctx, l.m, views)
	for i := range failed {
		failed[i].sql = myNamePath.ReplaceAllStringFunc(failed[i].sql, l.inCopy)
	}
	failed, err := runAll(ctx, l.m, failed)
	// If a view calls a function, that function's definer needs privileges too, so only Swap can create the view.
	lacksDefiner := func(view statement) bool {
		_, err := l.m.sql(ctx, view.database, view.sql+";\n")
		return myErrorCode(err) == myRoutineDenied || myErrorCode(err) == myUnknownDefiner
	}
	if err != nil && !slices.ContainsFunc(failed, lacksDefiner) {
		return fmt.Errorf("create views: %w", err)
	}
	for i, move := range l.Moves {
		for _, view := range failed {
			if view.database == move.Loaded {
				l.Moves[i].LateViews++
			}
		}
	}
	return nil
}

// inCopy replaces the live database at the start of a qualified name with its copy.
func (l *myLoading) inCopy(path string) string {
	parts := myNamePath.FindStringSubmatch(path)
	for _, move := range l.Moves {
		if parts[2] != "" && nameInLiteral(parts[1]) == move.Live {
			return quoteName(move.Loaded) + parts[2]
		}
	}
	return path
}

// invalidView reports whether a view lacks an object or a privilege, which repeating the swap would not change.
func invalidView(err error) bool {
	return slices.Contains([]int{
		myUnknownColumn, myTableDenied, myColumnDenied, myUnknownTable, myPrivilegeDenied, myInvalidView, myRoutineDenied, myUnknownDefiner,
	}, myErrorCode(err))
}
